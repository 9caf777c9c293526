# The node on a simulated card. It is not optimised as a whole, because the linker cannot wrap a
# function that has been inlined. --against copies this folder into revisions that lack keeper_dep,
# or are written in C11.
executable('bench_tail', 'card.c', 'clients.c', 'own_time.c', meson.project_source_root() / 'app/main.c',
  include_directories: root,
  dependencies: [get_variable('keeper_dep', loop_dep), bench_dep, jemalloc],
  c_args: dpdk_args + ['-DPOLLIS_VERSION="' + meson.project_version() + '"'],
  link_args: ['-Wl,--wrap=port_start,--wrap=clock_ticks,--wrap=turn_end'],
  override_options: ['c_std=gnu2x'],
  build_by_default: false)
