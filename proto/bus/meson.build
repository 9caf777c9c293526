proto_bus_sources = files(
  'admission.c',
  'codec.c',
  'module.c',
  'service.c',
)
