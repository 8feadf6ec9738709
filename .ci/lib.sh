# SPDX-License-Identifier: Apache-2.0
#
# What .ci/run and .ci/nightly share. Both source this file in the root of the repository.
# shellcheck shell=bash disable=SC2086 # lists of packages are split into words
export CI=true
export BANYAN_REQUIRE=${BANYAN_REQUIRE-all}
# Nothing here needs debug information, and vet has a step of its own. GOGC=400 saves the compiler and the linker about
# 30 % of their CPU time; tests do not see it. With -trimpath, the other modules would compile the library again.
export GOFLAGS="${GOFLAGS-} -gcflags=all=-dwarf=false -vet=off '-toolexec=env GOGC=400'"
export CGO_CFLAGS=-O0 # nearly all C code is a compressor that Pebble links and Banyan does not use
scratch=$(mktemp -d) || exit 1
trap 'rm -rf "$scratch"' EXIT

# choose "PARTS" [PART...] selects the named parts of a script, or all of PARTS if none is named.
choose() {
  local known=$1 part
  shift
  parts=${*:-$known}
  for part in $parts; do
    [[ " $known " == *" $part "* ]] || { echo "unknown part \"$part\": use any of $known" >&2 && exit 2; }
  done
}

# runs PART reports whether a part is selected.
runs() { [[ " $parts " == *" $1 "* ]]; }

# step NAME COMMAND... runs the command, and prints and records its result, wall time and CPU time. The subshell keeps
# the CPU time of background jobs out of the measurement.
step() (
  name=$1 result=ok TIMEFORMAT='%0R %0U %0S'
  shift
  printf '== %s\n' "$name"
  times=$scratch/times.$BASHPID output=$scratch/output.$BASHPID
  { time "$@" 2>&1 | tee "$output" || result=FAILED; } 2>"$times"
  [ $result = ok ] || { echo "== failure in: $name" && excerpt "$output"; } >>"$scratch/failures"
  read -r wall user system <"$times"
  printf '== %-6s %5d s, CPU %5d s: %s\n' $result "$wall" $((user + system)) "$name" | tee -a "$scratch/results"
  echo
)

# excerpt FILE prints the failed tests and packages in the output of a step, or else its last lines.
excerpt() {
  {
    grep -E -m 4 -A 4 '^ *--- FAIL|^panic: |^WARNING: DATA RACE' "$1" || tail -n 10 "$1"
    grep -E -m 10 '^FAIL\s' "$1"
  } | cut -c 1-200
}

# finish repeats the results of all steps and their failures, because many CI systems show only the end of a log. It
# fails if any step has failed.
finish() {
  cat "$scratch/results"
  printf '== %d s in all\n' $SECONDS
  [ ! -e "$scratch/failures" ] || cat "$scratch/failures"
  ! grep -q '^== FAILED' "$scratch/results"
}

# needed lists the packages whose programs are missing.
needed() {
  command -v gcc >/dev/null || printf '%s\n' gcc libc6-dev
  command -v erl >/dev/null && command -v erlc >/dev/null && command -v epmd >/dev/null || printf '%s\n' erlang-base erlang-dev
  erl -noshell -eval 'halt(case code:lib_dir(runtime_tools) of {error, _} -> 1; _ -> 0 end).' >/dev/null 2>&1 ||
    echo erlang-runtime-tools
  erl -noshell -eval 'halt(case code:lib_dir(ssl) of {error, _} -> 1; _ -> 0 end).' >/dev/null 2>&1 || echo erlang-ssl
  command -v elixir >/dev/null || printf '%s\n' elixir
  command -v ip >/dev/null || printf '%s\n' iproute2
  command -v nft >/dev/null || echo nftables
  [ "${1-}" != rabbitmq ] || [ -x /usr/lib/rabbitmq/bin/rabbitmq-server ] || echo rabbitmq-server
  ls /usr/lib/postgresql/*/bin/initdb >/dev/null 2>&1 || echo postgresql
  [ -x /usr/sbin/pgbouncer ] || echo pgbouncer
  [ -x /usr/sbin/haproxy ] || echo haproxy
}

# install installs packages, none of which may start a service: RabbitMQ's would listen on all interfaces. Tests start
# what they need themselves, and no boot of this machine shall start more.
install() {
  local policy=/usr/sbin/policy-rc.d status
  if [ -e $policy ]; then
    policy= # this machine's own: most containers have one that forbids all
  else
    printf '#!/bin/sh\nexit 101\n' >$policy && chmod 755 $policy || return 1
  fi
  apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends "$@"
  status=$?
  [ -z "$policy" ] || rm -f $policy
  case " $* " in *" rabbitmq-server "*) update-rc.d rabbitmq-server disable ;; esac
  case " $* " in *" postgresql "*) update-rc.d postgresql disable ;; esac
  case " $* " in *" pgbouncer "*) update-rc.d pgbouncer disable ;; esac
  case " $* " in *" haproxy "*) update-rc.d haproxy disable ;; esac
  return $status
}

# tools [rabbitmq] installs the programs that tests need, and RabbitMQ if it is named.
tools() {
  local packages
  packages=$(needed "$@" | sort -u)
  if [ -z "$packages" ]; then
    echo "all there"
    return
  fi
  echo "missing:" $packages
  if [ "$(id -u)" != 0 ] || ! command -v apt-get >/dev/null; then
    echo "cannot install them here: tests that need them will fail (BANYAN_REQUIRE= skips them instead)"
    return
  fi
  local log
  log=$(mktemp)
  if ! install $packages >"$log" 2>&1; then
    tail -n 20 "$log"
    return 1
  fi
  rm -f "$log"
}

# The tag selects the Go implementation of a compressor that Pebble links and Banyan does not use. Its C implementation
# takes long to compile.
race_flags=(-race -tags pebblegozstd)

# race PACKAGE... runs tests with the race detector.
race() {
  local log=$scratch/race status failures crashes
  go test "${race_flags[@]}" -timeout 2h "$@" 2>&1 | tee "$log"
  status=$?
  failures=$(awk '$1 == "FAIL" && NF > 1 { print $2 }' "$log")
  crashes=$(detector_crashes <"$log")
  [ -n "$crashes" ] && [ "$crashes" = "$failures" ] || return $status
  echo "the race detector crashed; running these packages again on one CPU:" $crashes
  go test "${race_flags[@]}" -cpu 1 -timeout 2h $crashes
}

# detector_crashes reads the output of go test and prints the packages that failed only because the race detector
# itself crashed. All timers of a synctest bubble share one detector context, which is corrupted when two
# threads start expired timers at the same moment (golang/go#78156). That cannot happen on one CPU.
detector_crashes() {
  awk '/^SIGSEGV: segmentation violation|^ThreadSanitizer: CHECK failed/ { crashed = 1 }
    /^fatal error: traceback did not unwind completely/ { crashed = 1 } # a fault in C code, on the system stack
    /^WARNING: DATA RACE|^ *--- FAIL|^panic: / { failed = 1 }
    $1 == "FAIL" && NF > 1 && crashed && !failed { print $2 }
    ($1 == "FAIL" && NF > 1) || $1 == "ok" { crashed = failed = 0 }'
}

# packages_except REGEXP [PATTERN...] lists the packages whose import path does not match REGEXP.
packages_except() {
  local not=$1
  shift
  go list "${@:-./...}" | grep -vE "$not"
}

# contrib COMMAND... runs a command in each module below contrib and examples. The modules with large dependencies need
# BANYAN_CONTRIB=all; internal/lint.TestStaticcheck has the same list.
contrib() {
  local m status=0
  for m in contrib/*/go.mod examples/*/go.mod; do
    m=${m%/go.mod}
    case $m in contrib/browser | contrib/etcd | contrib/nats) [ "${BANYAN_CONTRIB-}" = all ] || continue ;; esac
    (cd "$m" && "$@") || status=1
  done
  return $status
}

staticcheck() { GOGC=200 go test ./internal/lint -count 1 -timeout 60m -run Staticcheck -staticcheck; }
