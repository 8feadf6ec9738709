// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"fmt"
	"strings"

	"github.com/banyan-go/banyan/internal/placehook"
)

// String lists the steps for a reader. An indented op is what the receiver of the op above it does.
func (s *Scenario) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%d nodes%s\n", s.Nodes, s.First.describe())
	if s.Engine {
		b.WriteString("the store is an external engine\n")
	}
	if s.Carries {
		b.WriteString("messages carry a context value\n")
	}
	if s.Limits != (placehook.Limits{}) {
		fmt.Fprintf(&b, "the limits are %+v\n", s.Limits)
	}
	for _, setting := range s.Settings {
		fmt.Fprintf(&b, "%s has %v\n", setting.On, setting)
	}
	for _, step := range s.Steps {
		head := fmt.Sprintf("%8.3fs  node %d: ", step.At.std().Seconds(), step.Node)
		if step.Action != nil {
			fmt.Fprintf(&b, "%s%v\n", head, step.Action)
		} else {
			step.Program.write(&b, head, len(head))
		}
	}
	if s.Devices {
		fmt.Fprintln(&b, "a device reconnects, and rents a locker")
	}
	if s.Members {
		fmt.Fprintln(&b, "constructors add work")
	}
	if s.Shifts {
		fmt.Fprintln(&b, "a roster follows a table")
	}
	if s.AbsentReads {
		fmt.Fprintln(&b, "absent keys are read")
	}
	if s.Age > 0 {
		fmt.Fprintf(&b, "then %v pass\n", s.Age)
	}
	if s.Purge > 0 {
		fmt.Fprintf(&b, "then all entities are deleted, and %v pass\n", s.Purge)
	}
	return b.String()
}

func (s Setting) String() string {
	var arguments words
	arguments.addIf(s.N != 0, "%d", s.N)
	arguments.addIf(s.D != 0, "%v", s.D)
	return s.Option + "(" + strings.Join(arguments, ", ") + ")"
}

func (b Build) describe() string {
	var w words
	w.addIf(b.Shape != Original, "%s", b.Shape)
	w.addIf(b.Renamed, "unique index renamed")
	w.addIf(b.Reindexed, "index function changed")
	w.addIf(b.Retired, "kind retired")
	w.addIf(b.Revised, "workflows revised")
	w.addIf(len(b.Without) > 0, "without %s", strings.Join(b.Without, " and "))
	if len(w) == 0 {
		return ""
	}
	return " (build: " + strings.Join(w, ", ") + ")"
}

func (a *Action) String() string {
	w := words{strings.ToUpper(a.Do)}
	w.addIf(a.On != "", "%s", a.On)
	w.addIf(a.N != 0, "n=%d", a.N)
	w.addIf(a.For != 0, "for %v", a.For)
	return strings.Join(w, " ") + a.Build.describe()
}

func (o *Op) String() string {
	w := words{fmt.Sprintf("#%d %s", o.ID, o.Do)}
	w.addIf(o.To != "", "%s", o.To)
	w.addIf(o.Value != 0, "value %d", o.Value)
	w.addIf(o.Times > 1, "%d times", o.Times)
	w.addIf(o.Wait != 0, "wait %v", o.Wait)
	w.addIf(o.Via != ViaSelf, "via %s", o.Via)
	w.addIf(len(o.Flags) > 0, "%v", o.Flags)
	w.addIf(o.Takes != 0, "takes %v", o.Takes)
	w.addIf(len(o.Outcomes) > 0, "ends in %v", o.Outcomes)
	w.addIf(len(o.Marks) > 0, "around %v", o.Marks)
	w.addIf(o.Wrap != "", "which the caller marks %s", o.Wrap)
	return strings.Join(w, " ")
}

func (o *Op) write(b *strings.Builder, head string, indent int) {
	fmt.Fprintf(b, "%s%v\n", head, o)
	indent += 2
	margin := strings.Repeat(" ", indent)
	for _, below := range o.Body {
		below.write(b, margin, indent)
	}
	for _, below := range o.Else {
		below.write(b, margin+"if refused, the caller does ", indent)
	}
	if o.Undo != nil {
		o.Undo.write(b, margin+"undone by ", indent)
	}
}

type words []string

func (w *words) addIf(condition bool, format string, args ...any) {
	if condition {
		*w = append(*w, fmt.Sprintf(format, args...))
	}
}
