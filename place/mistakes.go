// SPDX-License-Identifier: Apache-2.0

package place

import (
	"fmt"
	"reflect"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/logqueue"
)

// Some mistakes fail nothing, and show only when data is missing. A node logs each of them once.

// failedReminder is a call of Remind that returned an error, and that no later call for the same name has made up for.
type failedReminder struct {
	name    string
	message reflect.Type
	err     error
}

// noteRemind records the result of Remind, and returns it.
func noteRemind(self *banyan.Self, name string, message reflect.Type, err error) error {
	switch a, _ := hooks.Sender(self).(*activation); {
	case a == nil:
	case err != nil && a.work().failedReminder == nil:
		a.work().failedReminder = &failedReminder{name, message, err}
	case err == nil && a.work().failedReminder != nil && a.work().failedReminder.name == name:
		a.work().failedReminder = nil
	}
	return err
}

// warnOfFailedReminder is called for a turn that has succeeded.
func (w *turnWork) warnOfFailedReminder() {
	a := w.a
	if f := w.failedReminder; f != nil && a.firstWarning("remind", f.message) {
		logqueue.Of(a.tenure.p.node).Warn("turn completed although Remind failed", "name", a.name, "reminder", f.name, "error", f.err,
			"remedy", "return the error of Remind from the handler")
	}
}

// firstWarning reports whether the node has not warned of this mistake in this declaration yet.
func (a *activation) firstWarning(mistake string, message reflect.Type) bool {
	return a.tenure.p.localMessages.add(localMessage{problem: fmt.Sprint(mistake, " ", a.d.name, " ", message)})
}
