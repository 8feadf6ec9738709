// SPDX-License-Identifier: Apache-2.0

// Package observer holds the tests of package observer that need a database or a service. It exports nothing.
//
// In the directory of package observer, they would cause package service to be compiled a second time.
package observer
