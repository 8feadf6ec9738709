// SPDX-License-Identifier: Apache-2.0

package faultydisk

import (
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// Wrap returns a file system that calls intercept before each operation, which then fails if intercept does. Unlike
// [errorfs.Wrap], it also intercepts the operations on a recycled log.
func Wrap(files vfs.FS, intercept errorfs.InjectorFunc) vfs.FS {
	return wrapped{errorfs.Wrap(files, intercept), intercept}
}

type wrapped struct {
	vfs.FS
	intercept errorfs.InjectorFunc
}

func (w wrapped) ReuseForWrite(oldName, newName string, category vfs.DiskWriteCategory) (vfs.File, error) {
	file, err := w.FS.ReuseForWrite(oldName, newName, category)
	if err != nil {
		return nil, err
	}
	return errorfs.WrapFile(file, errorfs.InjectorFunc(func(op errorfs.Op) error {
		op.Path = newName // WrapFile does not know it
		return w.intercept(op)
	})), nil
}
