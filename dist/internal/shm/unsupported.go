// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package shm

import "errors"

// Supported reports whether this build can make rings.
func Supported() bool { return false }

// Request is never made here.
type Request struct{}

// NewRequest fails.
func NewRequest() (*Request, error) { return nil, errors.ErrUnsupported }

// Address is empty.
func (*Request) Address() string { return "" }

// Accept fails.
func (*Request) Accept() (*Writer, error) { return nil, errors.ErrUnsupported }

// Close does nothing.
func (*Request) Close() {}

// Grant fails.
func Grant(string) (*Reader, error) { return nil, errors.ErrUnsupported }

func unmap(memory) {}
func wake(int)     {}
func closeFD(int)  {}
