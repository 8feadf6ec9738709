// SPDX-License-Identifier: Apache-2.0

// The go command ignores this constraint when the file is named on its command line.
//go:build ignore

package main

import "github.com/banyan-go/banyan/contrib/postgres"

func init() { backends = append(backends, postgres.Backend()) }
