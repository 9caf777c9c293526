proto_aof_sources = files(
  'encoder.c',
  'manifest.c',
  'scanner.c',
)
