test('unit/pipeline_budget',
  executable('test_pipeline_budget', 'test_pipeline_budget.c', include_directories: root, override_options: quick, dependencies: check),
  suite: 'unit', protocol: 'exitcode', timeout: 60)
