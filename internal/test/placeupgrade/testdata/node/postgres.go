// SPDX-License-Identifier: Apache-2.0

//go:build postgres

package main

import "github.com/banyan-go/banyan/contrib/postgres"

// This file is built from the module contrib/postgres.
func init() { parts = append(parts, postgres.Backend()) }
