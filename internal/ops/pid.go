// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/banyan-go/banyan"
)

// ParsePID parses a pid in the format of [banyan.PID.String], with or without the angle brackets.
func ParsePID(s string) (banyan.PID, error) {
	fail := func() (banyan.PID, error) {
		return banyan.PID{}, fmt.Errorf("invalid pid %q: want the printed form, like <shop@host.17.3/1234>", s)
	}
	rest, creation, ok := strings.Cut(strings.TrimSuffix(strings.TrimPrefix(s, "<"), ">"), "/")
	if !ok {
		return fail()
	}
	j := strings.LastIndexByte(rest, '.')
	if j < 1 {
		return fail()
	}
	i := strings.LastIndexByte(rest[:j], '.')
	if i < 1 || !strings.Contains(rest[:i], "@") {
		return fail()
	}
	var n [3]uint32
	for k, text := range [...]string{rest[i+1 : j], rest[j+1:], creation} {
		v, err := strconv.ParseUint(text, 10, 32)
		if err != nil {
			return fail()
		}
		n[k] = uint32(v)
	}
	return banyan.PID{Node: banyan.Atom(rest[:i]), ID: n[0], Serial: n[1], Creation: n[2]}, nil
}
