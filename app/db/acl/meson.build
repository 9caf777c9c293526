acl_lib = static_library('acl',
  files('catalog.c', 'check.c', 'describe.c', 'list.c', 'rules.c', 'setup.c', 'user.c', 'users.c'),
  include_directories: root,
  dependencies: [config_dep],
  c_args: [march, whole])
acl_dep = declare_dependency(link_with: acl_lib, dependencies: [config_dep])
