// SPDX-License-Identifier: Apache-2.0

package clone

import (
	"reflect"
	"unsafe"

	"github.com/banyan-go/banyan/internal/protomsg"
)

// copyProtobuf copies a generated message as proto.Clone does. Its fields include locks and caches.
func (p *Plan) copyProtobuf(w *walk, dst, src unsafe.Pointer) error {
	w.countBelow(p, src)
	copied, err := protomsg.Clone(reflect.NewAt(p.typ, src))
	if err == nil {
		reflect.NewAt(p.typ, dst).Elem().Set(copied.Elem())
	}
	return err
}

func (p *Plan) extraProtobuf(_ *walk, src unsafe.Pointer) int {
	return protomsg.Size(reflect.NewAt(p.typ, src))
}
