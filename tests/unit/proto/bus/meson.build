golden = '-DGOLDEN="' + meson.project_source_root() / 'tests' / 'golden' + '"'
foreach name : ['admission', 'captures', 'codec', 'module', 'service']
  test('unit/bus_' + name,
    executable('test_bus_' + name, 'test_' + name + '.c', override_options: quick, dependencies: [proto_dep, check], c_args: [march, golden]),
    suite: 'unit', protocol: 'exitcode', timeout: 60)
endforeach
