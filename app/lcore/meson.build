lcore_lib = static_library('lcore',
  files('aftermath.c', 'control.c', 'control_calls.c', 'control_requests.c', 'data.c', 'inner_waits.c', 'keeper_duty.c', 'kernel_ports.c', 'listeners.c', 'node.c', 'node_info.c',
    'pool_watch.c', 'port_recovery.c', 'repl_log.c', 'rewrite.c', 'telemetry.c', 'watchdog.c', 'wire.c'),
  include_directories: root,
  dependencies: [dpdk, proto_dep, store_dep, cmd_dep, env_dep, port_dep, net_dep, control_dep, repl_dep, serve_dep, tls_dep, kernel_dep],
  c_args: dpdk_args + whole + ['-DPOLLIS_VERSION="' + meson.project_version() + '"'])
lcore_dep = declare_dependency(link_with: lcore_lib,
  dependencies: [net_dep, env_dep, port_dep, cmd_dep, control_dep, repl_dep, serve_dep, tls_dep, kernel_dep])
