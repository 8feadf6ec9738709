// SPDX-License-Identifier: Apache-2.0

package setting

import (
	"errors"
	"fmt"
	"regexp"
	"runtime"
	"slices"
	"strings"
)

const prefix = "BANYAN_"

// ofService are the variables of package service, without the prefix. Its tests compare them with its flags.
var ofService = strings.Fields(`
	ADMIN ADMIN_AUTH ADMIN_ROLE ADVERTISE BACKUP_DIR BACKUP_EVERY BACKUP_INCREMENTS BACKUP_KEEP COOKIE_FILE COOKIE_GROUP
	COPIES DATA DRAIN EPMD_PORT ERLANG ERLANG_NODES GOSSIP HTTP HTTP_IDLE_TIMEOUT HTTP_MAX_BODY HTTP_QUEUE_TIMEOUT
	HTTP_STALL_TIMEOUT HTTP_STOP_TIMEOUT LEASE LOG_FORMAT LOG_LEVEL MACHINE MAX_CONNECTIONS MEET NODE NODES NO_REPLICAS
	OBSERVER OTHER_COOKIE_FILE PORT POSTGRES POSTGRES_LEASE REPLACE_AFTER RESTORE RESTORE_BEFORE RESTORE_PAUSED ROLE TCP
	TLS TRANSFER_RATE VERSION ZONE`)

// ofTools are the other variables of the banyan command, of the test packages, and of this repository's tests and CI.
// A new one for tests needs no entry if its name has the word TEST.
var ofTools = strings.Fields(`
	SOURCE TIMEOUT
	CRASH CRASH_RUNS SEED TESTS
	BROWSER CONTRIB DB_KILLS INJECTED_BUG INTEROPTARGET NAMES ORDEAL_NODE OTP PLACE_PAUSES REPEAT REQUIRE SIMULATE
	SIMULATOR_SCENARIO SIMULATOR_SCHEDULE SIMULATOR_TRACE`)

// serviceLink matches the variables that Kubernetes sets for a Service whose name is banyan or begins with "banyan-",
// except the one that IsServiceURL recognizes.
var serviceLink = regexp.MustCompile(`_(SERVICE_HOST|SERVICE_PORT(_\w+)?|PORT_\d+_(TCP|UDP|SCTP)(_PROTO|_PORT|_ADDR)?)$`)

// IsServiceURL reports whether a variable is one like BANYAN_PORT=tcp://10.96.0.7:80, which Kubernetes sets.
func IsServiceURL(name, value string) bool {
	return strings.HasSuffix(name, "_PORT") && strings.Contains(value, "://")
}

// CheckVariables returns an error for each BANYAN_ variable in environ that no part of Banyan reads. It accepts an
// empty one, because a container cannot unset a variable of its image. The errors have no values, which may be secret.
func CheckVariables(environ []string) error {
	var errs []error
	for _, entry := range slices.Sorted(slices.Values(environ)) {
		name, value, _ := strings.Cut(entry, "=")
		short, ours := strings.CutPrefix(name, prefix)
		switch {
		case Clean(value) == "":
		case !ours:
			errs = append(errs, checkSpelling(name, environ))
		case slices.Contains(ofService, short), slices.Contains(ofTools, short):
		case slices.Contains(strings.Split(short, "_"), "TEST"):
		case serviceLink.MatchString(name), IsServiceURL(name, value):
		default:
			errs = append(errs, unknownVariable(short))
		}
	}
	return errors.Join(errs...)
}

var separators = strings.NewReplacer("-", "_", ".", "_")

// checkSpelling refuses a name without the prefix that is meant to be that of a setting, unless that is set too.
func checkSpelling(name string, environ []string) error {
	if runtime.GOOS == "windows" && strings.HasPrefix(strings.ToUpper(name), prefix) { // its names have no case
		return nil
	}
	meant := separators.Replace(strings.ToUpper(strings.TrimSpace(strings.TrimPrefix(name, "export "))))
	short, ours := strings.CutPrefix(meant, prefix)
	isSet := func(entry string) bool { return strings.HasPrefix(entry, meant+"=") }
	if !ours || !slices.Contains(ofService, short) || slices.ContainsFunc(environ, isSet) {
		return nil
	}
	return fmt.Errorf("unknown variable %q: did you mean %s? Otherwise unset it", name, meant)
}

func unknownVariable(short string) error {
	if meant := nearest(strings.ToUpper(short)); meant != "" {
		return fmt.Errorf("unknown variable %q: did you mean %s? Otherwise unset it", prefix+short, prefix+meant)
	}
	return fmt.Errorf("unknown variable %q: unset it, or rename it if it is your own: the prefix %s is reserved",
		prefix+short, prefix)
}

// nearest returns the setting that a name resembles most, or "". A typo counts before an added or a missing word.
func nearest(name string) string {
	closest := func(names []string) string {
		return slices.MinFunc(names, func(a, b string) int { return distance(name, a) - distance(name, b) })
	}
	if best := closest(ofService); distance(name, best) <= min(2, len(name)/2) {
		return best
	}
	related := slices.DeleteFunc(slices.Clone(ofService), func(s string) bool {
		return !strings.HasPrefix(name, s) && !strings.HasPrefix(s, name+"_") && !strings.HasSuffix(name, "_"+s)
	})
	if len(related) == 0 {
		return ""
	}
	return closest(related)
}

// distance is the Levenshtein distance.
func distance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			replace := diagonal
			if a[i] != b[j] {
				replace++
			}
			diagonal = row[j+1]
			row[j+1] = min(replace, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}
