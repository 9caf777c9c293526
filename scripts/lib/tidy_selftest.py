"""What scripts/lib/tidy.py --self-test plants, and where it must be found. CLEAN must give no finding at all."""
from __future__ import annotations

import pathlib
import tempfile
from types import ModuleType
from typing import Any
from unittest import mock

PARAGRAPH = "/* proto/base/x.c - a file. */\n"
FULL = "word " * 19 + "words"  # 100 columns

CLEAN = {
    "README.md": f"{FULL}\n\n| {FULL} |\n\n    {FULL}\n    {FULL}\n\n```\n{FULL} x\n```\n{'x' * 101}\n",
    ".dotfile": "x\n",
    "proto/base/x.h": "/* proto/base/x.h - a header. */\n#pragma once\n#include <stdint.h>\n",
    "proto/base/x.c": PARAGRAPH + '#include "proto/base/x.h"\n'
                      'static const int table[] = {1, 2};\n'
                      'static int count(int a, int b) {\n'
                      '\tstruct p { int time; } p = {.time = 1}; /* malloc( in a comment is no call */\n'
                      '\tconst char *text = "free(x) volatile";\n'
                      '\tif (a) {\n\t\tfor (;;) {\n\t\t\twhile (b) {\n\t\t\t\tb = f((struct q){1, {2, {3}}});\n\t\t\t}\n\t\t}\n\t}\n'
                      '\treturn next_time(p.time) + table[0];\n}\n',
}

# (check, words of the finding, path:line, {file: text} on top of CLEAN)
PLANTED = [
    ("sizes", "1001 lines", "proto/base/y.c:1001", {"proto/base/y.c": "/* proto/base/y.c - y */\n" + "\n" * 1000}),
    ("sizes", "sentence: 71 lines", "tests/t.c:1",
     {"tests/t.c": "START_TEST(sentence)\n{\n" + "\tx++;\n" * 71 + "}\nEND_TEST\n"}),
    ("comments", "beyond column 100", "proto/base/x.c:2", {"proto/base/x.c": PARAGRAPH + "/* " + "wide " * 20 + "*/\n"}),
    ("comments", "beyond column 100", "proto/base/x.c:3", {"proto/base/x.c": PARAGRAPH + "/* a\n * " + "b" * 98 + " */\n"}),
    ("prose", "beyond column 100", "README.md:2", {"README.md": f"x\n{FULL}.\n"}),
    ("prose", "beyond column 100", "README.md:4", {"README.md": f"```\nx\n```\n{FULL}.\n"}),
    ("prose", "beyond column 100", "README.md:3", {"README.md": f"- x\n  - y\n    {FULL}\n"}),
    ("headers", "#pragma once", "proto/base/x.h:1", {"proto/base/x.h": "/* proto/base/x.h - x */\n"}),
    ("includes", "knows no DPDK", "proto/base/x.c:2", {"proto/base/x.c": PARAGRAPH + "#include <rte_mbuf.h>\n"}),
    ("includes", "clash", "proto/base/x.c:2", {"proto/base/x.c": PARAGRAPH + "#include <netinet/tcp.h>\n"}),
    ("includes", "not a path from the root", "proto/base/x.c:2", {"proto/base/x.c": PARAGRAPH + '#include "x.h"\n'}),
    ("includes", "must not know", "proto/base/x.c:2",
     {"proto/base/x.c": PARAGRAPH + '#include "app/db/store/s.h"\n', "app/db/store/s.h": "/* app/db/store/s.h - s */\n#pragma once\n"}),
    ("includes", "must not know", "app/db/store/s.h:3",
     {"app/db/store/s.h": '/* app/db/store/s.h - s */\n#pragma once\n#include "app/db/cmd/c.h"\n',
      "app/db/cmd/c.h": "/* app/db/cmd/c.h - c */\n#pragma once\n"}),
    ("includes", "must not know", "app/net/tcp/n.h:3",
     {"app/net/tcp/n.h": '/* app/net/tcp/n.h - n */\n#pragma once\n#include "app/sys/process/e.h"\n',
      "app/sys/process/e.h": "/* app/sys/process/e.h - e */\n#pragma once\n"}),
    ("includes", "must not know", "app/db/cmd/c.h:3",
     {"app/db/cmd/c.h": '/* app/db/cmd/c.h - c */\n#pragma once\n#include "app/db/cmd/values/v.h"\n',
      "app/db/cmd/values/v.h": '/* app/db/cmd/values/v.h - v */\n#pragma once\n#include "app/db/cmd/c.h"\n'}),
    ("includes", "must not know", "app/db/cmd/values/v.h:3",
     {"app/db/cmd/values/v.h": '/* app/db/cmd/values/v.h - v */\n#pragma once\n#include "app/db/cmd/admin/a.h"\n',
      "app/db/cmd/admin/a.h": "/* app/db/cmd/admin/a.h - a */\n#pragma once\n"}),
    ("includes", "a later group", "app/data/repl/r.c:1",
     {"app/data/repl/r.c": '#include "app/node/cluster/c.h"\n', "app/node/cluster/c.h": "#pragma once\n"}),
    ("private", "server_internal.h", "app/node/requests/s.c:1",
     {"app/node/requests/s.c": '#include "app/db/exec/server_internal.h"\n'}),
    ("private", "command.h", "app/data/repl/r.c:2",
     {"app/data/repl/r.c": '\n#include "app/db/cmd/c.h"\n', "app/db/cmd/c.h": '#include "app/db/cmd/command.h"\n'}),
    ("calls", "malloc()", "proto/base/x.c:3", {"proto/base/x.c": PARAGRAPH + "void f(void)\n{ g = malloc(3); }\n"}),
    ("calls", "time()", "app/db/store/s.c:2", {"app/db/store/s.c": "/* app/db/store/s.c - s */\nlong f(void) { return time (0); }\n"}),
    ("calls", "rand()", "app/db/cmd/c.c:2", {"app/db/cmd/c.c": "/* app/db/cmd/c.c - c */\nint f(void) { return rand(); }\n"}),
    ("calls", "snprintf()", "proto/base/x.c:2", {"proto/base/x.c": PARAGRAPH + "void f(char *a) { snprintf(a, 1, \"x\"); }\n"}),
    ("calls", "free()", "app/net/tcp/n.c:2", {"app/net/tcp/n.c": "/* app/net/tcp/n.c - n */\nvoid f(void *a) { free(a); }\n"}),
    ("calls", "strcpy()", "app/sys/process/e.c:2", {"app/sys/process/e.c": "/* app/sys/process/e.c - e */\nvoid f(char *a) { strcpy(a, \"x\"); }\n"}),
    ("calls", "cast to a struct", "proto/base/x.c:2", {"proto/base/x.c": PARAGRAPH + "int f(char *a) { return ((struct h *)a)->b; }\n"}),
    ("calls", "a handler is compared", "app/db/cmd/c.c:2", {"app/db/cmd/c.c": "/* app/db/cmd/c.c - c */\nint f(struct c *c) { return c->run == cmd_get; }\n"}),
    ("calls", "memcpy of a whole struct", "proto/base/x.c:2",
     {"proto/base/x.c": PARAGRAPH + "void f(char *a, void *b) { memcpy(a, b, sizeof(struct h)); }\n"}),
    ("calls", "typedef", "proto/base/x.c:2", {"proto/base/x.c": PARAGRAPH + "typedef struct h h;\n"}),
    ("calls", "volatile", "proto/base/x.c:2", {"proto/base/x.c": PARAGRAPH + "extern volatile int stop;\n"}),
    ("globals", "can change", "proto/base/x.c:3", {"proto/base/x.c": PARAGRAPH + "static const int a;\nstatic int b;\n"}),
    ("globals", "can change", "proto/base/x.c:2", {"proto/base/x.c": PARAGRAPH + "static struct s b = {1};\n"}),
    ("globals", "of a function", "proto/base/x.c:4", {"proto/base/x.c": PARAGRAPH + "int f(void) {\n\tstatic int *const a;\n\tstatic const int *b;\n}\n"}),
    ("globals", "of a function", "proto/base/x.c:4", {"proto/base/x.c": PARAGRAPH + "int f(void) {\n\tstatic const int a[2] = {1};\n\tstatic int b;\n}\n"}),
    ("layout", "top level", "debian:1", {"debian/rules": "x\n"}),
    ("includes", "no row", "app/new/n.c:1", {"app/new/n.c": PARAGRAPH}),
    ("reasons", "TCP_DROP_LATE", "proto/inet/tcp.h:5",
     {"proto/inet/tcp.h": "/* proto/inet/tcp.h - t */\n#pragma once\nenum tcp_drop {\n\tTCP_DROP_SOON,\n\tTCP_DROP_LATE, /* x */\n"
                          "\tTCP_DROP_COUNT,\n};\n",
      "tests/test_x.py": "drop_tcp_soon\n"}),
    ("words", "TODO", "proto/base/x.c:2", {"proto/base/x.c": PARAGRAPH + "/* TODO: more */\n"}),
    ("words", "one machine", "scripts/y:1", {"scripts/y": "cd /home/ada/pollis\n"}),
    ("python", "f: 71 lines", "tests/t.py:1", {"tests/t.py": "def f():\n" + "    pass\n" * 71}),
    ("python", "does not parse", "tests/t.py:1", {"tests/t.py": "def (:\n"}),
]

SUBJECTS = [  # (subject, is well formed)
    ("tcp: answer a SYN in window with a challenge", True),
    ("tests/pkt: RFC 5961 cases", True),
    ("Add things", False),
    ("tcp: Answer a SYN", False),
    ("tcp: answer.", False),
    ("tcp: " + "x" * 56, False),
]


def findings_in(tidy: ModuleType, files: dict[str, str]) -> list[Any]:
    with tempfile.TemporaryDirectory(prefix="tidy-") as directory:
        root = pathlib.Path(directory)
        for path, text in {**CLEAN, **files}.items():
            (root / path).parent.mkdir(parents=True, exist_ok=True)
            (root / path).write_text(text)
        tree = tidy.Tree(root, is_git=False)
        return [finding for check in tidy.CHECKS.values() for finding in check(tree)]


def cycle_faults(tidy: ModuleType) -> list[str]:
    """A row that allows a higher folder, one of its files, or its parent folder makes a cycle."""
    faults = []
    for allowed in ("app/node/loop/", "app/node/loop/node.h", "app/node/loop/*", "app/"):
        with mock.patch.dict(tidy.INCLUDES, {"app/net/tcp/": (allowed,)}):
            if not any("allows the cycle" in f.what for f in findings_in(tidy, {})):
                faults.append(f"NOT FOUND: the cycle if app/net/tcp may include {allowed}")
    return faults


def run(tidy: ModuleType) -> int:
    faults = [f"clean tree: {finding}" for finding in findings_in(tidy, {})]
    for check, words, place, files in PLANTED:
        found = findings_in(tidy, files)
        if not any(f.check == check and words in f.what and f"{f.path}:{f.line}" == place for f in found):
            faults.append(f"NOT FOUND: {check} \"{words}\" at {place}; found: {'; '.join(map(str, found)) or 'nothing'}")
    faults += [f"subject: {subject!r}" for subject, good in SUBJECTS if (tidy.subject_fault(subject) is None) != good]
    faults += cycle_faults(tidy)
    unplanted = set(tidy.CHECKS) - {check for check, *_ in PLANTED} - {"commits"}
    faults += [f"no violation is planted for {check}" for check in sorted(unplanted)]
    for fault in faults:
        print(f"tidy self-test: {fault}")
    if not faults:
        print(f"tidy self-test: {len(PLANTED)} planted violations found")
    return 1 if faults else 0
