keeper_lib = static_library('keeper',
  files('keeper_duty.c', 'keeper_steps.c', 'last_address.c', 'last_streams.c'),
  include_directories: root,
  dependencies: [dpdk, loop_dep],
  c_args: dpdk_args + whole)
keeper_dep = declare_dependency(link_with: keeper_lib, dependencies: [dpdk, loop_dep])
