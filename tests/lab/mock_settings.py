"""MockMembers that take a directive, as pollis-cluster sends it."""
from lab.backup import MockMembers


class MockSettings(MockMembers):
    """values has each member's maxmemory."""

    def __init__(self, count: int) -> None:
        super().__init__(count)
        self.values: dict[int, str] = {}

    def answer(self, number: int, words: list[str]) -> bytes:
        reply = super().answer(number, words)
        if words[:3] == ["CONFIG", "SET", "maxmemory"] and words[4:]:
            return b"-ERR CONFIG SET failed (possibly related to argument '%s') - argument couldn't be parsed into an integer\r\n" % words[4].encode()
        if words[:3] == ["CONFIG", "SET", "maxmemory"]:
            self.values[number] = words[3]
        if words == ["CONFIG", "GET", "maxmemory"]:
            return self.encoded(["maxmemory", self.values.get(number, "0")])
        return b"+OK\r\n" if words[:2] in (["CONFIG", "SET"], ["CONFIG", "REWRITE"]) else reply
