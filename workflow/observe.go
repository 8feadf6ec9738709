// SPDX-License-Identifier: Apache-2.0

package workflow

import (
	"crypto/sha256"
	"fmt"
	"path"
	"reflect"
	"regexp"
	"runtime"
	"strings"

	"github.com/banyan-go/banyan/internal/codec"
	"github.com/banyan-go/banyan/internal/placehook"
)

// This file reports steps to servicetest.EveryDeploy, which looks for those that a build has renamed.

func (x *execution) observe(event placehook.StepEvent) {
	if x.observer == nil {
		return
	}
	event.Run = x.ticket.Key
	event.Nonce = x.ticket.Nonce
	x.observer(event)
}

func (a activity[I, O]) observe(x *execution, e entry, input I) {
	if x.observer == nil || e.isUndo() {
		return
	}
	action := actionOf(a.to, reflect.ValueOf(a.f), reflect.ValueOf(input))
	x.observe(placehook.StepEvent{Step: e.Name, Attempted: true, Action: action, HasUndo: e.Undo != nil})
}

var anonymous = regexp.MustCompile(`^\.(func)?\d+$`)

// actionOf returns StepEvent.Action. It omits the names of packages, because each build of a test may have its own.
func actionOf(callee string, f, input reflect.Value) string {
	name := path.Ext(strings.TrimSuffix(runtime.FuncForPC(f.Pointer()).Name(), "[...]"))
	if callee != "" && input.IsValid() {
		name = callee + " " + input.Type().Name()
	}
	content, err := codec.Content(input, true)
	if err != nil || anonymous.MatchString(name) {
		return ""
	}
	return fmt.Sprintf("%s %x", name, sha256.Sum256(content))
}
