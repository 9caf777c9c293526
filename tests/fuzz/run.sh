#!/bin/sh
# scripts/sim fuzz - run the libFuzzer targets of tests/fuzz for a while.
set -eu

usage() {
	cat <<'EOF'
usage: scripts/sim fuzz [--seconds N] [--build DIR] [TARGET...]

Builds the fuzz targets with clang 22, AddressSanitizer and UndefinedBehaviorSanitizer in a build
folder of its own (build-fuzz) and runs each for N seconds (60), one after the other, from the seeds
in tests/fuzz/corpus. The default is all targets. New inputs are kept in DIR/corpus, and the
next run starts from them.

Ends with "N targets, no finding", or at the first finding with exit code 1, the input's path and
how to run it again.
EOF
}

seconds=60
root=$(cd "$(dirname "$(realpath "$0")")/../.." && pwd)
build=$root/build-fuzz
targets=
while [ $# -gt 0 ]; do
	case $1 in
	--help | -h) usage; exit 0 ;;
	--seconds) seconds=${2:?--seconds needs a number}; shift ;;
	--build) build=${2:?--build needs a folder}; shift ;;
	-*) echo "scripts/sim fuzz: unknown option $1 (see --help)" >&2; exit 2 ;;
	*) targets="$targets $1" ;;
	esac
	shift
done
if [ -z "$targets" ]; then
	for source in "$root"/tests/fuzz/fuzz_*.c; do
		name=${source##*/fuzz_}
		targets="$targets ${name%.c}"
	done
fi
for name in $targets; do
	if [ ! -f "$root/tests/fuzz/fuzz_$name.c" ]; then
		echo "scripts/sim fuzz: no target '$name' in tests/fuzz" >&2
		exit 2
	fi
done
command -v clang-22 >/dev/null || { echo "scripts/sim fuzz: needs clang 22 (apt-get install clang-22 libclang-rt-22-dev)" >&2; exit 2; }

if [ ! -f "$build/build.ninja" ]; then
	CC=clang-22 meson setup "$build" "$root" -Dfuzz=true -Ddebug_assertions=true -Db_sanitize=address,undefined \
		-Db_lundef=false -Doptimization=1 -Dc_args=-fsanitize=fuzzer-no-link >"$build.log" 2>&1 ||
		{ cat "$build.log" >&2; exit 2; }
	rm -f "$build.log"
fi

count=0
for name in $targets; do
	ninja -C "$build" -j "${JOBS:-1}" --quiet "tests/fuzz/fuzz_$name" || exit 2
	seeds=$root/tests/fuzz/corpus/$name
	learnt=$build/corpus/$name
	mkdir -p "$learnt" "$seeds" "$build/findings"
	echo "fuzz_$name: $seconds s"
	if ! UBSAN_OPTIONS=halt_on_error=1:print_stacktrace=1 "$build/tests/fuzz/fuzz_$name" \
		-max_total_time="$seconds" -timeout=10 -rss_limit_mb=2048 -verbosity=0 -print_final_stats=1 \
		-artifact_prefix="$build/findings/$name-" "$learnt" "$seeds" >"$build/fuzz_$name.log" 2>&1; then
		cat "$build/fuzz_$name.log" >&2
		echo "scripts/sim fuzz: FINDING in fuzz_$name; its input is the last one in $build/findings" >&2
		echo "again: $build/tests/fuzz/fuzz_$name $build/findings/$name-<...>" >&2
		exit 1
	fi
	grep -h 'number_of_executed_units' "$build/fuzz_$name.log" || true
	count=$((count + 1))
done
echo "$count targets, no finding"
