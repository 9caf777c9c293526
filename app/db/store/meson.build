store_lib = static_library('store',
  files('access.c', 'allocator.c', 'blob.c', 'buffer.c', 'builder.c', 'chain_table.c', 'collection.c', 'collection_parts.c', 'defrag.c', 'embedded.c', 'evict.c', 'field_times.c', 'hash_listpack.c', 'keyspace.c', 'keyspace_copy.c', 'keyspace_database.c', 'keyspace_expire.c', 'keyspace_flush.c', 'keyspace_guard.c', 'keyspace_hide.c', 'keyspace_lock.c', 'keyspace_prefetch.c', 'keyspace_shrink.c', 'keyspace_view.c', 'keyspace_walk.c', 'label_tree.c', 'leaf.c', 'lookahead.c', 'scratch.c', 'slot_expiry.c', 'slot_table.c', 'slot_tally.c', 'staging.c', 'stream.c', 'stream_group.c', 'stream_idmp.c', 'stream_node.c', 'time_index.c', 'tree.c', 'tree_check.c', 'tree_compress.c', 'tree_fill.c', 'tree_find.c', 'zset.c', 'zset_index.c'),
  include_directories: root,
  dependencies: [proto_dep, xxhash],
  c_args: march + whole)
store_dep = declare_dependency(link_with: store_lib, dependencies: [proto_dep, xxhash])
