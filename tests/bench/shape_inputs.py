"""The inputs of shapes that look like an application's: UUIDs, addresses, doubles and JSON.

Unlike {i}, {k} and {r}, each of these fields gets another value wherever it occurs:

    {next}, {again}   the UUIDs number 0, 1, 2 ...; both count by themselves
    {count}           the numbers 0, 1, 2 ...
    {id[N]}           a random one of the first N UUIDs
    {below[N]}        a random number below N
    {real[N]}         a random double below N, with all its digits
    {address}         a random IPv4 address
    {place}           a random longitude and latitude in one city
    {job[N]}          a JSON object of about N bytes
    {letters[N]}      N random letters of a genome
"""
import itertools
import math
import random
from collections.abc import Callable, Iterator

from bench.shape_list import ARGUMENTS, Shape
from bench.shape_scripts import SCRIPT_ARGUMENTS

NAMED = {name.encode(): text.encode() for name, text in (ARGUMENTS | SCRIPT_ARGUMENTS).items()}


def uuid(number: int) -> str:
    digits = f"{(number + 1) * 0x9E3779B97F4A7C15F39CC0605CEDC835 % 2**128:032x}"
    return f"{digits[:8]}-{digits[8:12]}-{digits[12:16]}-{digits[16:20]}-{digits[20:]}"


class Field:
    """str.format() calls the function for each occurrence, with the index if there is one."""

    def __init__(self, make: Callable[..., object]) -> None:
        self.make = make

    def __format__(self, _: str) -> str:
        return str(self.make())

    def __getitem__(self, index: int) -> object:
        return self.make(index)


def fields(seed: int, ids_max: float) -> dict[str, Field]:
    """Each call starts the same sequences afresh."""
    source = random.Random(f"inputs {seed}")
    draw, numbers = source.random, itertools.count()
    uuids, repeated = map(uuid, itertools.count()), map(uuid, itertools.count())

    def job(size: int) -> str:
        head = f'{{"id":"{uuid(int(draw() * 1e9))}","queue":"mail","at":{1.7e9 + draw() * 1e6},"args":"'
        return head + source.randbytes(max(size - len(head), 2) // 2).hex() + '"}'

    makers: dict[str, Callable[..., object]] = {
        "next": uuids.__next__, "again": repeated.__next__, "count": numbers.__next__,
        "id": lambda count: uuid(int(draw() * min(count, ids_max))),
        "below": lambda count: int(draw() * count),
        "real": lambda limit: draw() * limit,
        "address": lambda: ".".join(map(str, source.randbytes(4))),
        "place": lambda: f"{13.1 + draw() * 0.6:.6f} {52.3 + draw() * 0.4:.6f}",
        "job": job,
        "letters": lambda count: "".join(source.choices("ACGT", k=count))}
    return {name: Field(make) for name, make in makers.items()}


def commands(shape: Shape, request: str, count: int, arguments: dict[bytes, bytes], seed: int = 0,
             ids_max: float = math.inf) -> Iterator[list[bytes]]:
    """Fills in count requests, and yields the words of each command."""
    draw, value, inputs = random.Random(1).random, "v" * shape.value, fields(seed, ids_max)
    for i in range(count):
        k = int(draw() * shape.keys)
        line = request.format(i=i, k=k, n=k + 1, r=int(draw() * 100), v=value, **inputs).encode()
        for words in map(bytes.split, line.split(b" ; ")):
            yield [arguments.get(word, word) for word in words] if "@" in request else words
