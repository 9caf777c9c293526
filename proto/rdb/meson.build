proto_rdb_sources = files(
  'dump.c',
  'intset.c',
  'listpack.c',
  'lzf.c',
  'lzf_pack.c',
  'reader.c',
  'recall_note.c',
  'skim.c',
  'token.c',
  'writer.c',
  'ziplist.c',
  'zipmap.c',
)
# Debian's package has no pkg-config file.
liblzf = cc.find_library('lzf', has_headers: 'liblzf/lzf.h')
