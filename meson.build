project('pollis', 'c',
  version: '0.6.0',
  license: 'BSD-3-Clause',
  meson_version: '>=1.0.0',
  # gnu2x is meson 1.0's name for C23.
  default_options: ['c_std=gnu2x', 'warning_level=2', 'buildtype=debugoptimized', 'b_ndebug=false',
    'b_pie=true'])

cc = meson.get_compiler('c')
if not cc.version().version_compare(cc.get_id() == 'clang' ? '>=22' : '>=16')
  error('Pollis needs GCC 16 or clang 22, but the C compiler is @0@ @1@. Name another one in CC.'.format(cc.get_id(), cc.version()))
endif
debug_assertions = get_option('debug_assertions') or get_option('b_sanitize') != 'none'

add_project_arguments(cc.get_supported_arguments([
  '-Wconversion', '-Wno-sign-conversion', '-Wshadow', '-Wvla', '-Wstrict-prototypes', '-Wmissing-prototypes',
  '-Wcast-align', '-Wswitch-enum', '-Wno-missing-field-initializers', '-fno-strict-aliasing',
  '-Wflex-array-member-not-at-end', '-Wduplicated-cond', '-Wduplicated-branches', '-Wlogical-op',
  '-fzero-init-padding-bits=unions', # without it, gcc's {0} clears only a union's first member
  '-D_GNU_SOURCE',
]), language: 'c')
if cc.get_id() == 'clang'
  # clang warns of every cast to a wider type, and gcc only where the processor would trap.
  add_project_arguments('-Wno-cast-align', language: 'c')
  add_project_arguments('-Wno-unneeded-internal-declaration', language: 'c') # used by DASSERT only
endif
if host_machine.cpu_family() == 'aarch64'
  add_project_arguments('-fsigned-char', language: 'c') # as on x86-64, where most tests run
endif
if cc.get_id() == 'gcc'
  # gcc moves single fields through vector registers, to pair stores or to take a minimum. On the
  # request path the moves cost more than they save. Loops are still vectorised.
  add_project_arguments(cc.get_supported_arguments('-fno-tree-slp-vectorize', '-mno-stv'), language: 'c')
endif
add_project_arguments('-fno-plt', language: 'c') # one jump less in each memcpy()

# The node parses raw frames, often as root, so every build is hardened. gcc's -fhardened would also
# clear every automatic variable, and the request path has large ones.
hardening = ['-fstack-protector-strong', '-fstack-clash-protection']
hardening += {'x86_64': ['-fcf-protection=full'], 'aarch64': ['-mbranch-protection=standard']}.get(host_machine.cpu_family(), [])
add_project_arguments(hardening, language: 'c')
add_project_link_arguments(hardening, '-Wl,-z,relro,-z,now,-z,noexecstack', language: 'c')
# FORTIFY needs an optimised build, and would hide libc's functions from a sanitizer.
if get_option('optimization') != '0' and get_option('b_sanitize') == 'none'
  add_project_arguments('-U_FORTIFY_SOURCE', '-D_FORTIFY_SOURCE=3', language: 'c')
endif

if get_option('march') != ''
  march = ['-march=' + get_option('march')]
else
  # Code without DPDK gets libdpdk's too: gcc cannot always inline between instruction sets.
  march = []
  pkg_config = find_program('pkg-config', 'pkgconf', required: false)
  if pkg_config.found() and not meson.is_cross_build()
    foreach flag : run_command(pkg_config, '--cflags', 'libdpdk', check: false).stdout().split()
      march += flag.startswith('-march=') ? [flag] : []
    endforeach
  endif
  march += cc.get_supported_arguments('-mtune=generic') # corei7 alone tunes for a processor of 2008
endif
if debug_assertions
  add_project_arguments('-DPOLLIS_DEBUG', language: 'c')
endif
if get_option('b_pgo') == 'generate'
  add_project_arguments('-fprofile-update=atomic', language: 'c') # lcores run the same code
elif get_option('b_pgo') == 'use'
  # What the training did not run is compiled as without a profile, not for size.
  add_project_arguments('-fprofile-partial-training', '-Wno-missing-profile', language: 'c')
  # What it ran seldom counts as hot too, because gcc optimises all other code for size. A copy is
  # left to libc, whatever length it had in the training.
  trained = cc.get_supported_arguments('--param=hot-bb-count-ws-permille=1000',
    '--param=hot-bb-count-fraction=1000000000', '-mstringop-strategy=libcall')
  add_project_arguments(trained, language: 'c')
  add_project_link_arguments(trained, language: 'c')
endif
if get_option('b_pgo') != 'off'
  # Other functions are inlined then, which makes these warnings guess wrong, also when linking.
  wrong_guesses = ['-Wno-maybe-uninitialized', '-Wno-format-truncation', '-Wno-stringop-overflow', '-Wno-stringop-overread']
  add_project_arguments(wrong_guesses, language: 'c')
  add_project_link_arguments(wrong_guesses, language: 'c')
endif
if get_option('b_sanitize') != 'none'
  # Reports need line numbers only. Tracking variables for the debugger takes 1/3 of the build time.
  add_project_arguments(cc.get_supported_arguments('-fno-var-tracking'), language: 'c')
endif
if get_option('b_sanitize') == 'thread'
  # On x86 rte_ring relies on the processor's memory order, which ThreadSanitizer cannot see. This
  # variant uses atomics.
  add_project_arguments('-DRTE_USE_C11_MEM_MODEL', language: 'c')
endif

# The node is optimised as a whole when it is linked; scripts/bench --instructions with and without
# -Dwhole=false shows the gain. Where tests are built, its objects also hold ordinary code, and the
# tests are linked without that optimisation because it would take minutes.
if get_option('whole') and get_option('b_sanitize') == 'none' and cc.get_id() == 'gcc'
  whole = ['-flto=auto']
  whole_link = ['-flto', '-flto=auto']
  if get_option('tests')
    whole += '-ffat-lto-objects'
    add_project_link_arguments('-fno-lto', language: 'c')
  endif
else
  whole = []
  whole_link = []
endif

# The one include root: paths in #include lines begin at the top of the tree.
root = include_directories('.')

# Libraries below this line are built without DPDK: <rte_*.h> is not in their include path.
xxhash = dependency('libxxhash')
check = dependency('check', required: get_option('tests'))

subdir('proto')
subdir('cluster')
subdir('app/db')

dpdk = dependency('libdpdk', version: '>=22.11', include_type: 'system', required: get_option('dpdk'))
if dpdk.found()
  jemalloc = dependency('jemalloc')
  subdir('app')
endif
if get_option('tests')
  subdir('tests')
endif
