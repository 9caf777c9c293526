proto_tls_sources = files(
  'record.c',
)
