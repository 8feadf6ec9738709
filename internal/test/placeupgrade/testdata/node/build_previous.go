// SPDX-License-Identifier: Apache-2.0

//go:build previous

package main

// This file has the code that compiles only with the previous release.

const build = "previous"
