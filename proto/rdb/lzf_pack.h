/* proto/rdb/lzf_pack.h - compresses to the LZF format (lzf.h), for files.
 *
 * The result is about as long as liblzf's, and takes less time, but its bytes differ. DUMP uses
 * liblzf, so that the payload of a string is that of a stock server.
 */
#pragma once

/* Works as liblzf's lzf_compress(): returns the length of the result, or 0 if that is above room
 * or within two bytes of it. */
unsigned lzf_pack(const void *plain, unsigned len, void *packed, unsigned room);
