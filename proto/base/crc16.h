/* proto/base/crc16.h - the hash that decides where a key lives (cluster spec,
 * "Key distribution model").
 *
 * CRC16 in its XMODEM form: polynomial 0x1021, start 0, bits not reflected;
 *       "123456789" gives 0x31c3.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

#include "proto/base/span.h"

uint16_t crc16(const void *bytes, size_t len);
/*
 * Returns the key's slot. If there is text between the first '{' and the next '}', only that is
 * hashed (cluster spec, "Hash tags").
 */
uint16_t key_slot(const uint8_t *key, size_t len);
/* Returns the only slot whose keys can match a glob pattern; SLOT_COUNT if there are several. */
uint32_t pattern_slot(struct span pattern);

#define SLOT_TAG_LEN 4
/* Writes a hash tag of letters and digits whose keys are in this slot. */
void slot_tag(uint16_t slot, char tag[SLOT_TAG_LEN]);
