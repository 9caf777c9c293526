foreach name : ['admission', 'config', 'config_rewrite', 'config_steps', 'config_table', 'proc_title', 'replica_set']
  test('unit/' + name,
    executable('test_' + name, 'test_' + name + '.c',
      override_options: quick, dependencies: [cmd_dep, check],
      c_args: march + ['-DAPP_SOURCES="' + meson.project_source_root() / 'app' + '"']),
    suite: 'unit', protocol: 'exitcode', timeout: 60)
endforeach
