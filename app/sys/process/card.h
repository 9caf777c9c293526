/* app/sys/process/card.h - PCI cards as the kernel sees them: which driver has one, and whether
 * another node uses it.
 *
 *     EAL's arguments --cards_find()--> cards to be probed --cards_lock()--> ours, or refused
 *     no port --cards_trouble()--> what the card lacks, and the command that mends it
 *
 * EAL passes over a card that it cannot use without a word. And two processes must not have the
 * same card: with a uio driver the second one resets it, and the first never gets a frame again.
 */
#pragma once
#include <stddef.h>

#define CARD_ADDRESS_MAX 24 /* "0000:18:00.0" */
#define CARD_DRIVER_MAX  32
#define CARDS_MAX        32
#define CARD_TEXT_MAX    256
#define CARD_SYSFS       "/sys/bus/pci/devices"
#define CARD_LOCKS       "/run/lock"

enum card_state {
	CARD_ABSENT,       /* there is no such address */
	CARD_NO_NIC,       /* a disk, for example */
	CARD_UNBOUND,      /* no driver has it */
	CARD_LACKS_KERNEL, /* the same, but DPDK works only beside the kernel's driver */
	CARD_KERNEL,       /* a kernel driver that DPDK's replaces */
	CARD_UNKNOWN,      /* another kernel driver, with which it may have to stay */
	CARD_BOUND,        /* vfio-pci or a uio driver: EAL can use it */
	CARD_SHARED,       /* the kernel's driver lets EAL in beside it (mlx5, MANA) */
	CARD_STATE_COUNT,
};

struct card {
	char address[CARD_ADDRESS_MAX];
	enum card_state state;
	char driver[CARD_DRIVER_MAX]; /* "": none */
	char group[CARD_DRIVER_MAX];  /* its IOMMU group; "": none */
	bool iommu;                   /* vfio-pci can have it */
	bool needs_igb_uio;           /* without an IOMMU: uio_pci_generic does not do */
	bool taken;                   /* another node uses it */
};

struct cards {
	struct card at[CARDS_MAX];
	unsigned count;
	bool named; /* by -a; if not, these are all network cards that are bound for DPDK */
	bool huge;  /* EAL will have hugepages */
};

/* Lists the cards that EAL will probe, given its arguments argv. sysfs: a folder like
 * CARD_SYSFS. */
void cards_find(struct cards *cards, int argc, char *const *argv, const char *sysfs);
/* Locks each card that EAL can use, by a file in folder, until the process ends. A card that
 * another node has locked is marked as taken. False: such a card was named by -a; error has a
 * line. */
bool cards_lock(struct cards *cards, const char *folder, char error[CARD_TEXT_MAX]);
/* Explains in text why EAL has no port. Returns false if the cards show no cause. */
bool cards_trouble(const struct cards *cards, char text[CARD_TEXT_MAX]);
/* The same for one of the cards. */
bool card_trouble(const struct cards *cards, const struct card *card, char text[CARD_TEXT_MAX]);
/* True: the card is still there. */
bool card_present(const char *address, const char *sysfs);
