/* app/sys/process/card.c - reads links and numbers in /sys/bus/pci/devices, and locks files. */
#include "app/sys/process/card.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include <rte_pci.h>

#include "app/sys/process/eal_option.h"
#include "app/sys/process/kernel_file.h"

#define PATH_SIZE     512
#define LOCK_SIZE     128
#define BINDING_SIZE  128
#define CLASS_NETWORK 0x02
#define VENDOR_AMAZON 0x1d0f
#define VENDOR_GOOGLE 0x1ae0
#define VENDOR_NVIDIA 0x15b3 /* Mellanox */
#define VENDOR_AZURE  0x1414 /* Microsoft */

static bool
one_of(const char *word, const char *const *words)
{
	while (*words != NULL && strcmp(word, *words) != 0)
		words++;
	return *words != NULL;
}

/* The last part of what a link in the card's folder points to; "": there is no such link. */
static void
read_link(const char *sysfs, const char *address, const char *name, char *out, size_t size)
{
	char path[PATH_SIZE], target[PATH_SIZE];
	snprintf(path, sizeof(path), "%s/%s/%s", sysfs, address, name);
	ssize_t len = readlink(path, target, sizeof(target) - 1);
	target[len > 0 ? len : 0] = '\0';
	const char *slash = strrchr(target, '/'), *last = slash != NULL ? slash + 1 : target;
	size_t last_len = strnlen(last, size - 1);
	memcpy(out, last, last_len);
	out[last_len] = '\0';
}

/* DPDK's drivers of gve and of Intel's virtual functions do not name uio_pci_generic among their
 * kernel modules (RTE_PMD_REGISTER_KMOD_DEP). ena needs the write combining that igb_uio has. */
static bool
needs_igb_uio(const struct card *card, const char *sysfs)
{
	static const char *const functions[] = {"iavf", "ixgbevf", "igbvf", NULL};
	uint64_t vendor = kernel_file_number("%s/%s/vendor", sysfs, card->address);
	return vendor == VENDOR_AMAZON || vendor == VENDOR_GOOGLE ||
	       one_of(card->driver, functions);
}

bool
card_present(const char *address, const char *sysfs)
{
	char path[PATH_SIZE];
	snprintf(path, sizeof(path), "%s/%s", sysfs, address);
	return access(path, F_OK) == 0;
}

static bool
is_network(const char *sysfs, const char *address)
{
	return kernel_file_number("%s/%s/class", sysfs, address) >> 16 == CLASS_NETWORK;
}

/* Returns the module through which DPDK works beside this kernel driver, or NULL. */
static const char *
verbs_module(const char *driver)
{
	static const char *const modules[][2] = {
		{"mlx5_core", "mlx5_ib"}, {"mlx4_core", "mlx4_ib"}, {"mana", "mana_ib"}};
	for (size_t i = 0; i < countof(modules); i++)
		if (strcmp(driver, modules[i][0]) == 0)
			return modules[i][1];
	return NULL;
}

/* Taking a card from the wrong driver can cut the machine off, and DPDK gains drivers that need the
 * kernel's. So the advice to bind is given only for those that DPDK is known to replace. */
static enum card_state
state_of(const struct card *card, const char *sysfs)
{
	static const char *const bound[] = {"vfio-pci", "uio_pci_generic", "igb_uio", NULL};
	static const char *const replaced[] = {
		"bnxt_en", "e1000",   "e1000e",     "ena",     "gve",   "i40e",
		"iavf",    "ice",     "idpf",       "igb",     "igbvf", "igc",
		"ixgbe",   "ixgbevf", "virtio-pci", "vmxnet3", NULL};
	uint64_t vendor = kernel_file_number("%s/%s/vendor", sysfs, card->address);
	if (!card_present(card->address, sysfs))
		return CARD_ABSENT;
	if (one_of(card->driver, bound))
		return CARD_BOUND;
	if (!is_network(sysfs, card->address)) /* virtio-pci also has disks */
		return CARD_NO_NIC;
	if (card->driver[0] == '\0')
		return vendor == VENDOR_NVIDIA || vendor == VENDOR_AZURE ? CARD_LACKS_KERNEL
									 : CARD_UNBOUND;
	if (verbs_module(card->driver) != NULL)
		return CARD_SHARED;
	return one_of(card->driver, replaced) ? CARD_KERNEL : CARD_UNKNOWN;
}

static void
read_sysfs(struct card *card, const char *sysfs)
{
	read_link(sysfs, card->address, "driver", card->driver, sizeof(card->driver));
	read_link(sysfs, card->address, "iommu_group", card->group, sizeof(card->group));
	card->iommu = card->group[0] != '\0';
	card->needs_igb_uio = needs_igb_uio(card, sysfs);
	card->state = state_of(card, sysfs);
}

static void
add(struct cards *cards, const char *address, const char *sysfs)
{
	if (cards->count == CARDS_MAX)
		return;
	struct card *card = &cards->at[cards->count++];
	*card = (struct card){.state = CARD_ABSENT};
	snprintf(card->address, sizeof(card->address), "%.*s", CARD_ADDRESS_MAX - 1, address);
	read_sysfs(card, sysfs);
}

/* "18:00.0,argument=1" and "pci:0000:18:00.0" become "0000:18:00.0". False: not a PCI address. */
static bool
read_address(const char *word, char out[CARD_ADDRESS_MAX])
{
	char text[PATH_SIZE];
	struct rte_pci_addr address;
	snprintf(text, sizeof(text), "%s", strncmp(word, "pci:", 4) == 0 ? word + 4 : word);
	text[strcspn(text, ",")] = '\0';
	if (rte_pci_addr_parse(text, &address) != 0)
		return false;
	rte_pci_device_name(&address, out, CARD_ADDRESS_MAX);
	return true;
}

/* Without -a, EAL probes every card that is bound for it, except those that -b names. */
static void
find_bound(struct cards *cards, int argc, char *const *argv, const char *sysfs)
{
	struct dirent **found;
	int count = scandir(sysfs, &found, NULL, alphasort);
	for (int n = 0; n < count; n++) {
		const char *name = found[n]->d_name;
		char blocked[CARD_ADDRESS_MAX];
		bool skip = !is_network(sysfs, name);
		const char *word;
		for (unsigned i = 0; (word = eal_option(argc, argv, EAL_BLOCK, i)) != NULL; i++)
			skip |= read_address(word, blocked) && strcmp(blocked, name) == 0;
		if (!skip) {
			add(cards, name, sysfs);
			cards->count -= cards->at[cards->count - 1].state != CARD_BOUND;
		}
		free(found[n]);
	}
	if (count >= 0)
		free(found);
}

void
cards_find(struct cards *cards, int argc, char *const *argv, const char *sysfs)
{
	const char *word;
	*cards = (struct cards){.huge = eal_option(argc, argv, EAL_NO_HUGE, 0) == NULL};
	for (unsigned i = 0; (word = eal_option(argc, argv, EAL_ALLOW, i)) != NULL; i++) {
		char address[CARD_ADDRESS_MAX];
		if (!read_address(word, address))
			continue;
		cards->named = true;
		add(cards, address, sysfs);
	}
	if (!cards->named && eal_option(argc, argv, EAL_NO_PCI, 0) == NULL)
		find_bound(cards, argc, argv, sysfs);
}

/* Returns a descriptor, or -1 if the file cannot be made. A folder for locks is often one where any
 * user may write, and there the kernel refuses to open another user's file with O_CREAT. */
static int
open_lock(const char *path)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		fd = open(path, O_RDONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0644);
	return fd < 0 ? open(path, O_RDONLY | O_CLOEXEC) : fd;
}

bool
cards_lock(struct cards *cards, const char *folder, char error[CARD_TEXT_MAX])
{
	for (unsigned i = 0; i < cards->count; i++) {
		struct card *card = &cards->at[i];
		char path[LOCK_SIZE];
		/* Two nodes on one function of mlx5 would have the same MAC address. A function of
		 * mlx4 may have two ports, and a node on each. */
		if (card->state != CARD_BOUND && strcmp(card->driver, "mlx5_core") != 0)
			continue;
		snprintf(path, sizeof(path), "%s/pollis-%s", folder, card->address);
		int fd = open_lock(path); /* stays open: the kernel unlocks it when we end */
		card->taken = fd >= 0 && flock(fd, LOCK_EX | LOCK_NB) != 0;
		if (!card->taken)
			continue;
		close(fd);
		if (!cards->named)
			continue;
		snprintf(error, CARD_TEXT_MAX,
			 "another node uses %s: stop it, or select another NIC with -a (fuser %s "
			 "shows the process)",
			 card->address, path);
		return false;
	}
	return true;
}

static bool
describe_bound(const struct cards *cards, const struct card *card, char text[CARD_TEXT_MAX])
{
	if (card->taken)
		snprintf(text, CARD_TEXT_MAX, "another node uses %s: stop it, or bind another NIC",
			 card->address);
	else if (!cards->huge && strcmp(card->driver, "vfio-pci") != 0)
		snprintf(text, CARD_TEXT_MAX,
			 "%s is bound to %s, which needs hugepages: remove --no-huge, or bind it "
			 "to vfio-pci",
			 card->address, card->driver);
	else
		return false;
	return true;
}

/* Writes the commands that bind the card for EAL. */
static void
describe_binding(const struct card *card, char out[BINDING_SIZE])
{
	if (card->iommu)
		snprintf(out, BINDING_SIZE, "modprobe vfio-pci; dpdk-devbind.py -b vfio-pci %s",
			 card->address);
	else if (card->needs_igb_uio)
		snprintf(out, BINDING_SIZE,
			 "apt install dpdk-kmods-dkms; modprobe igb_uio wc_activate=1; "
			 "dpdk-devbind.py -b igb_uio %s",
			 card->address);
	else
		snprintf(out, BINDING_SIZE,
			 "modprobe uio_pci_generic; dpdk-devbind.py -b uio_pci_generic %s (there "
			 "is no IOMMU for vfio-pci)",
			 card->address);
}

bool
card_trouble(const struct cards *cards, const struct card *card, char text[CARD_TEXT_MAX])
{
	char binding[BINDING_SIZE];
	describe_binding(card, binding);
	switch (card->state) {
	case CARD_ABSENT:
		snprintf(text, CARD_TEXT_MAX,
			 "no PCI device has the address %s: dpdk-devbind.py -s lists them",
			 card->address);
		return true;
	case CARD_UNBOUND:
		snprintf(text, CARD_TEXT_MAX, "%s has no driver: %s", card->address, binding);
		return true;
	case CARD_KERNEL:
		snprintf(text, CARD_TEXT_MAX,
			 "%s is bound to the kernel driver %s. Unless your ssh session "
			 "uses it, run: %s",
			 card->address, card->driver, binding);
		return true;
	case CARD_UNKNOWN:
		snprintf(text, CARD_TEXT_MAX,
			 "%s is bound to the kernel driver %s. DPDK's guide for this NIC says "
			 "whether it must stay there, or needs vfio-pci",
			 card->address, card->driver);
		return true;
	case CARD_SHARED:
		snprintf(text, CARD_TEXT_MAX,
			 "%s must stay bound to %s, but needs rdma-core and kernel modules: "
			 "modprobe -a ib_uverbs %s",
			 card->address, card->driver, verbs_module(card->driver));
		return true;
	case CARD_LACKS_KERNEL:
		snprintf(text, CARD_TEXT_MAX,
			 "%s has no driver, and DPDK needs the kernel's own: lspci -k -s %s names "
			 "it",
			 card->address, card->address);
		return true;
	case CARD_NO_NIC:
		snprintf(text, CARD_TEXT_MAX, "%s is not a NIC: dpdk-devbind.py -s lists them",
			 card->address);
		return true;
	case CARD_BOUND:
		return describe_bound(cards, card, text);
	case CARD_STATE_COUNT:
		break;
	}
	return false;
}

bool
cards_trouble(const struct cards *cards, char text[CARD_TEXT_MAX])
{
	for (unsigned i = 0; i < cards->count; i++)
		if (card_trouble(cards, &cards->at[i], text))
			return true;
	return false;
}
