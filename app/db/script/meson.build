# Debian's Lua 5.1: README.md says why this one, and what it lacks.
# It is linked statically, so that lua_numbers.c, lua_stack.c and lua_strings.c can replace functions.
lua = declare_dependency(
  link_with: static_library('lua_strings', 'lua_numbers.c', 'lua_stack.c', 'lua_strings.c',
    include_directories: root, dependencies: proto_dep, c_args: march),
  link_args: '-Wl,--wrap=luaS_newlstr,--wrap=lua_checkstack,--wrap=luaO_str2d,--wrap=luaV_tostring',
  dependencies: [
    dependency('lua5.1', include_type: 'system').partial_dependency(compile_args: true),
    cc.find_library('lua5.1', static: true)])
lua_bitop = cc.find_library('lua5.1-bitop', static: true)

script_lib = static_library('script',
  files('code_facts.c', 'declared_keys.c', 'first_line.c', 'interpreter.c', 'lib_bit.c', 'lib_cjson.c', 'lib_cmsgpack.c', 'lib_os.c', 'lib_random.c', 'lib_string.c', 'lib_struct.c', 'library.c', 'lua_bytes.c', 'redis_api.c', 'register_function.c', 'replies.c', 'sandbox.c', 'script_cache.c', 'short_script.c'),
  include_directories: root,
  dependencies: [proto_dep, store_dep, lua, lua_bitop],
  c_args: march + whole + ['-ffp-contract=off']) # numbers round as in Lua
script_dep = declare_dependency(link_with: script_lib,
  dependencies: [proto_dep, store_dep, lua, lua_bitop, cc.find_library('m', required: false)])
