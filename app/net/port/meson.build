profiles = custom_target('profiles',
  output: 'profiles_built_in.c',
  depfile: 'profiles_built_in.d',
  command: [find_program('embed_profiles.py'), meson.project_source_root() / 'drivers-config', '@OUTPUT@', '@DEPFILE@'])
libbpf = dependency('libbpf', version: '>=1.0')
libxdp = dependency('libxdp')
libpcap = dependency('libpcap')
# libbpf reads the maps' definitions from the debug information. The instructions of v2 are those
# that Linux 5.9 has. Debian keeps <asm/types.h> in a folder for each architecture.
xdp_bpf = custom_target('xdp_bpf', input: 'xdp/sort.bpf.c', output: 'sort.bpf.o', depfile: 'sort.bpf.d',
  command: [find_program('clang'), '-target', 'bpfel', '-mcpu=v2', '-O2', '-g', '-ffreestanding', '-Wall', '-Wextra',
    get_option('werror') ? '-Werror' : [], '-I' + meson.project_source_root(),
    '-idirafter', '/usr/include' / build_machine.cpu() + '-linux-gnu',
    '-idirafter', libbpf.get_variable('includedir'), '-fdebug-compilation-dir=.',
    '-ffile-prefix-map=' + meson.project_source_root() + '=.', '-MD', '-MF', '@DEPFILE@', '-c', '@INPUT@', '-o', '@OUTPUT@'])
xdp_object = custom_target('xdp_object', input: xdp_bpf, output: 'xdp_object.c',
  command: [find_program('xdp/embed_object.py'), '@INPUT@', '@OUTPUT@'])
port_lib = static_library('port', profiles, xdp_object,
  files('bond.c', 'capture.c', 'device.c', 'inherit.c', 'isolate.c', 'lazy_pool.c', 'offload_probe.c', 'port.c', 'port_kernel.c', 'port_plan.c', 'port_shared.c', 'port_watch.c', 'profile.c', 'rss.c', 'vhost.c', 'vlan.c',
    'xdp/claims.c', 'xdp/flows.c', 'xdp/neighbours.c', 'xdp/program.c', 'xdp/router.c', 'xdp/sender.c',
    'xdp/support.c', 'xdp/syns.c', 'xdp/tracking.c', 'xdp/xdp.c', 'xdp/xsk.c'),
  include_directories: root,
  implicit_include_directories: false, # <xdp/xsk.h> is libxdp's
  dependencies: [dpdk, libbpf, libpcap, libxdp, proto_dep, sys_dep],
  c_args: dpdk_args + whole + ['-DPROFILE_DIR="' + get_option('prefix') / get_option('datadir') / 'pollis/drivers-config"'])
port_dep = declare_dependency(link_with: port_lib, dependencies: [libpcap, libxdp, sys_dep])
install_subdir(meson.project_source_root() / 'drivers-config', install_dir: get_option('datadir') / 'pollis')

# A program finds its profiles in ../share/pollis of its own folder: those of the build folder find the source's.
foreach prefix : [meson.project_build_root(), meson.project_build_root() / 'app']
  run_command('sh', '-c', 'mkdir -p "$1" && ln -sfn "$2" "$1/drivers-config"', 'sh',
    prefix / 'share/pollis', meson.project_source_root() / 'drivers-config', check: true)
endforeach
