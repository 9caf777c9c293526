test('unit/sentinel_view',
  executable('test_sentinel_view', 'test_view.c', include_directories: root, override_options: quick,
    dependencies: [sentinel_session_dep, check], c_args: march),
  suite: 'unit', protocol: 'exitcode', timeout: 60)
