# Everything below may include <rte_*.h>. A later -march wins over the corei7 of libdpdk.pc.
dpdk_args = march + ['-DALLOW_EXPERIMENTAL_API',
  '-include' + meson.current_source_dir() / 'env/few_intrinsics.h']

subdir('env')
subdir('port')
subdir('net')
subdir('tls')
subdir('kernel')
subdir('control')
subdir('ipc')
subdir('client')
subdir('persist')
subdir('repl')
subdir('migration')
subdir('serve')
subdir('lcore')
subdir('bench')
subdir('packaging')

pollis = executable('pollis', files('main.c'),
  include_directories: root,
  dependencies: [lcore_dep, jemalloc],
  c_args: dpdk_args + whole + ['-DPOLLIS_VERSION="' + meson.project_version() + '"'],
  link_args: whole_link,
  install: true)

