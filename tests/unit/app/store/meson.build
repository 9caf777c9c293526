foreach name : ['blob', 'collection', 'defrag', 'evict', 'field_times', 'keyspace', 'keyspace_guard', 'slot_table', 'tree']
  test('unit/' + name,
    executable('test_' + name, 'test_' + name + '.c', override_options: quick, dependencies: [store_dep, check], c_args: march),
    suite: 'unit', protocol: 'exitcode', timeout: 60)
endforeach
