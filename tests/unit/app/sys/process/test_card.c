/* tests/unit/app/sys/process/test_card.c - folders like those of /sys/bus/pci/devices, and what is
 * said of the cards in them. */
#include "app/sys/process/card.h"

#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tests/unit/runner.h"

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))
#define ARGUMENTS    8

struct machine {
	char path[64];
};

static void
put_link(const char *folder, const char *name, const char *target)
{
	char path[256], to[128];
	snprintf(path, sizeof(path), "%s/%s", folder, name);
	snprintf(to, sizeof(to), "../../somewhere/%s", target);
	ck_assert_int_eq(symlink(to, path), 0);
}

static void
put_file(const struct machine *machine, const char *address, const char *name, const char *line)
{
	char path[256];
	snprintf(path, sizeof(path), "%s/%s/%s", machine->path, address, name);
	FILE *file = fopen(path, "w");
	ck_assert_ptr_nonnull(file);
	fprintf(file, "%s\n", line);
	fclose(file);
}

/* driver, group "": there is none. */
static void
put_card(const struct machine *machine, const char *address, const char *class, const char *driver,
	 const char *group)
{
	char folder[128];
	snprintf(folder, sizeof(folder), "%s/%s", machine->path, address);
	ck_assert_int_eq(mkdir(folder, 0700), 0);
	put_file(machine, address, "class", class);
	if (driver[0] != '\0')
		put_link(folder, "driver", driver);
	if (group[0] != '\0')
		put_link(folder, "iommu_group", group);
}

static struct machine
make_machine(void)
{
	struct machine machine = {"/tmp/test_card.XXXXXX"};
	ck_assert_ptr_nonnull(mkdtemp(machine.path));
	put_card(&machine, "0000:00:01.0", "0x020000", "", "");
	put_card(&machine, "0000:00:02.0", "0x020000", "", "7");
	put_card(&machine, "0000:00:03.0", "0x020000", "e1000e", "8");
	put_card(&machine, "0000:00:04.0", "0x020000", "virtio-pci", "");
	put_card(&machine, "0000:00:05.0", "0x020000", "vfio-pci", "9");
	put_card(&machine, "0000:00:06.0", "0x020000", "uio_pci_generic", "");
	put_card(&machine, "0000:00:07.0", "0x020700", "mlx5_core", "10");
	put_card(&machine, "0000:00:08.0", "0x010802", "vfio-pci", "11"); /* a disk */
	put_card(&machine, "0000:00:09.0", "0x020000", "ena", "");
	put_file(&machine, "0000:00:09.0", "vendor", "0x1d0f");
	put_card(&machine, "0000:00:0a.0", "0x020000", "", "");
	put_file(&machine, "0000:00:0a.0", "vendor", "0x1ae0"); /* gve */
	put_card(&machine, "0000:00:0b.0", "0x020000", "iavf", "");
	put_card(&machine, "0000:00:0c.0", "0x020000", "iavf", "12");
	put_card(&machine, "0000:00:0d.0", "0x020000", "mana", "");
	put_card(&machine, "0000:00:0e.0", "0x020000", "mlx4_core", "");
	put_card(&machine, "0000:00:0f.0", "0x020000", "sxe2", "13");
	put_card(&machine, "0000:00:10.0", "0x020000", "", "");
	put_file(&machine, "0000:00:10.0", "vendor", "0x1414"); /* MANA */
	put_card(&machine, "0000:00:11.0", "0x020000", "", "14");
	put_file(&machine, "0000:00:11.0", "vendor", "0x15b3");           /* mlx5 */
	put_card(&machine, "0000:00:12.0", "0x010000", "virtio-pci", ""); /* a disk */
	return machine;
}

static int
delete_one(const char *path, const struct stat *stat, int kind, struct FTW *at)
{
	(void)stat, (void)kind, (void)at;
	return remove(path);
}

static void
delete_machine(const struct machine *machine)
{
	ck_assert_int_eq(nftw(machine->path, delete_one, 8, FTW_DEPTH | FTW_PHYS), 0);
}

/* arguments: with blanks between them. */
static void
find(struct cards *cards, const struct machine *machine, const char *arguments)
{
	char text[128], *argv[ARGUMENTS + 1] = {"pollis"}, *rest = NULL;
	int argc = 1;
	snprintf(text, sizeof(text), "%s", arguments);
	for (char *word = strtok_r(text, " ", &rest); word != NULL && argc < ARGUMENTS;
	     word = strtok_r(NULL, " ", &rest))
		argv[argc++] = word;
	cards_find(cards, argc, argv, machine->path);
}

START_TEST(a_card_that_gives_no_port_is_told_with_its_remedy)
{
	static const struct {
		const char *arguments;
		enum card_state state;
		const char *words;
	} cases[] = {
		{"-a 0000:00:1f.6", CARD_ABSENT, "no PCI device has the address 0000:00:1f.6"},
		{"-a 0000:00:01.0", CARD_UNBOUND,
		 "has no driver: modprobe uio_pci_generic; dpdk-devbind.py -b uio_pci_generic "
		 "0000:00:01.0"},
		{"-a 00:02.0", CARD_UNBOUND, "dpdk-devbind.py -b vfio-pci 0000:00:02.0"},
		{"-a00:03.0,x=1", CARD_KERNEL,
		 "0000:00:03.0 is bound to the kernel driver e1000e. Unless your ssh"},
		{"--allow=pci:0000:00:04.0", CARD_KERNEL,
		 "-b uio_pci_generic 0000:00:04.0 (there is no IOMMU"},
		{"-a 0000:00:09.0", CARD_KERNEL,
		 "modprobe igb_uio wc_activate=1; dpdk-devbind.py -b igb_uio 0000:00:09.0"},
		{"-a 0000:00:0a.0", CARD_UNBOUND, "no driver: apt install dpdk-kmods-dkms"},
		{"-a 0000:00:0b.0", CARD_KERNEL, "-b igb_uio 0000:00:0b.0"},
		{"-a 0000:00:0c.0", CARD_KERNEL, "-b vfio-pci 0000:00:0c.0"},
		{"--allow 0000:00:05.0", CARD_BOUND, NULL},
		{"-a 0000:00:06.0", CARD_BOUND, NULL},
		{"-a 0000:00:06.0 --no-huge", CARD_BOUND, "uio_pci_generic, which needs hugepages"},
		{"-a 0000:00:07.0", CARD_SHARED, "modprobe -a ib_uverbs mlx5_ib"},
		{"-a 0000:00:0d.0,mac=02:00:00:00:00:01", CARD_SHARED, "-a ib_uverbs mana_ib"},
		{"-a 0000:00:0e.0", CARD_SHARED, "modprobe -a ib_uverbs mlx4_ib"},
		{"-a 0000:00:0f.0", CARD_UNKNOWN, "kernel driver sxe2. DPDK's guide"},
		{"-a 0000:00:10.0", CARD_LACKS_KERNEL, "lspci -k -s 0000:00:10.0"},
		{"-a 0000:00:11.0", CARD_LACKS_KERNEL, "DPDK needs the kernel's own"},
		{"-a 0000:00:12.0", CARD_NO_NIC, "0000:00:12.0 is not a NIC"},
	};
	struct machine machine = make_machine();
	bool seen[CARD_STATE_COUNT] = {false};
	for (size_t i = 0; i < COUNT(cases); i++) {
		struct cards cards;
		char text[CARD_TEXT_MAX] = "";
		find(&cards, &machine, cases[i].arguments);
		ck_assert_msg(cards.named && cards.count == 1, "%s", cases[i].arguments);
		ck_assert_msg(cards.at[0].state == cases[i].state, "%s: %d", cases[i].arguments,
			      cards.at[0].state);
		ck_assert_msg(cards_trouble(&cards, text) == (cases[i].words != NULL), "%s: %s",
			      cases[i].arguments, text);
		if (cases[i].words != NULL)
			ck_assert_msg(strstr(text, cases[i].words) != NULL, "%s: %s",
				      cases[i].arguments, text);
		bool may_bind = cases[i].state == CARD_UNBOUND || cases[i].state == CARD_KERNEL;
		ck_assert_msg((strstr(text, "devbind.py -b") != NULL) == may_bind, "%s", text);
		seen[cards.at[0].state] = true;
	}
	for (unsigned i = 0; i < CARD_STATE_COUNT; i++)
		ck_assert_msg(seen[i], "no case for state %u", i);
	delete_machine(&machine);
}
END_TEST

START_TEST(without_a_name_eal_takes_every_bound_network_card)
{
	static const struct {
		const char *arguments;
		unsigned count;
	} cases[] = {
		{"-l 0,1", 2},
		{"-l 0,1 --no-pci", 0},
		{"-b 0000:00:05.0", 1},
		{"-b 00:05.0 --block 00:06.0", 0},
		{"-l 0,1 -- -a 0000:00:05.0", 2},
	};
	struct machine machine = make_machine();
	for (size_t i = 0; i < COUNT(cases); i++) {
		struct cards cards;
		find(&cards, &machine, cases[i].arguments);
		ck_assert_msg(!cards.named && cards.count == cases[i].count, "%s: %u cards",
			      cases[i].arguments, cards.count);
	}
	delete_machine(&machine);
}
END_TEST

/* Locks the cards in a process of its own, as another node would, and says how it went. */
static int
lock_elsewhere(const struct machine *machine, const char *arguments, unsigned *taken)
{
	int status, ends[2];
	ck_assert_int_eq(pipe(ends), 0);
	pid_t child = fork();
	if (child == 0) {
		struct cards cards;
		char error[CARD_TEXT_MAX] = "";
		unsigned count = 0;
		find(&cards, machine, arguments);
		bool ours = cards_lock(&cards, machine->path, error);
		for (unsigned i = 0; i < cards.count; i++)
			count += cards.at[i].taken;
		if (write(ends[1], &count, sizeof(count)) != (ssize_t)sizeof(count))
			_exit(2);
		_exit(ours ? 0 : strstr(error, "another node uses 0000:00:0") != NULL ? 1 : 2);
	}
	ck_assert_int_eq(waitpid(child, &status, 0), child);
	ck_assert_int_eq(read(ends[0], taken, sizeof(*taken)), sizeof(*taken));
	close(ends[0]);
	close(ends[1]);
	return WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}

START_TEST(a_card_has_one_node_until_that_ends)
{
	struct machine machine = make_machine();
	struct cards cards;
	char error[CARD_TEXT_MAX];
	unsigned taken;
	ck_assert_int_eq(lock_elsewhere(&machine, "-a 0000:00:06.0", &taken), 0); /* and ends */
	find(&cards, &machine, "-a 0000:00:06.0");
	ck_assert(cards_lock(&cards, machine.path, error));
	ck_assert_int_eq(lock_elsewhere(&machine, "-a 0000:00:06.0", &taken), 1);
	ck_assert_int_eq(lock_elsewhere(&machine, "-a 0000:00:05.0", &taken), 0);
	find(&cards, &machine, "-a 0000:00:07.0"); /* mlx5, which stays with the kernel */
	ck_assert(cards_lock(&cards, machine.path, error));
	ck_assert_int_eq(lock_elsewhere(&machine, "-a 0000:00:07.0", &taken), 1);
	/* Who names none gets those that are free. */
	ck_assert_int_eq(lock_elsewhere(&machine, "-l 0,1", &taken), 0);
	ck_assert_uint_eq(taken, 1);
	delete_machine(&machine);
}
END_TEST

START_TEST(where_no_lock_can_be_made_the_card_is_used_without)
{
	struct machine machine = make_machine();
	struct cards cards;
	char error[CARD_TEXT_MAX];
	find(&cards, &machine, "-a 0000:00:06.0");
	ck_assert(cards_lock(&cards, "/nonexistent", error));
	ck_assert(!cards.at[0].taken);
	ck_assert(card_present("0000:00:06.0", machine.path));
	ck_assert(!card_present("0000:00:1f.6", machine.path));
	delete_machine(&machine);
}
END_TEST

START_TEST(so_many_cards_are_looked_at_and_no_more)
{
	struct machine machine = make_machine(); /* two of its cards are bound */
	for (unsigned bound = 3; bound <= CARDS_MAX + 1; bound++) {
		struct cards cards;
		char address[CARD_ADDRESS_MAX];
		snprintf(address, sizeof(address), "0000:%02x:00.0", bound);
		put_card(&machine, address, "0x020000", "uio_pci_generic", "");
		find(&cards, &machine, "-l 0,1");
		ck_assert_uint_eq(cards.count, bound < CARDS_MAX ? bound : CARDS_MAX);
	}
	delete_machine(&machine);
}
END_TEST

int
main(void)
{
	return RUN_CASES("card", a_card_that_gives_no_port_is_told_with_its_remedy,
			 without_a_name_eal_takes_every_bound_network_card,
			 a_card_has_one_node_until_that_ends,
			 where_no_lock_can_be_made_the_card_is_used_without,
			 so_many_cards_are_looked_at_and_no_more);
}
