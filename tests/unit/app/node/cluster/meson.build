foreach name : ['bus', 'deferred_effects', 'link_state', 'publish', 'replies', 'settings', 'timeline']
  test('unit/control_' + name,
    executable('test_control_' + name, 'test_' + name + '.c', include_directories: root,
      link_args: name == 'publish' ? '-Wl,--wrap=slot_table_set' : [],
      override_options: quick, dependencies: [dpdk, proto_dep, node_cluster_dep, store_dep, jemalloc, check], c_args: dpdk_args),
    suite: 'unit', protocol: 'exitcode', timeout: 60)
endforeach
