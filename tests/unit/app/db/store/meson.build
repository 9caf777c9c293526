foreach name : ['blob', 'builder', 'chain_table', 'collection', 'defrag', 'evict', 'field_times', 'hash_listpack', 'keyspace', 'keyspace_guard', 'keyspace_steps', 'keyspace_views', 'leaf_forms', 'name_hash', 'slot_table', 'slot_tally', 'tree', 'zset']
  test('unit/' + name,
    executable('test_' + name, 'test_' + name + '.c', override_options: quick, dependencies: [store_dep, check], c_args: march),
    suite: 'unit', protocol: 'exitcode', timeout: 60)
endforeach
