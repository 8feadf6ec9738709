// SPDX-License-Identifier: Apache-2.0

// Package faultydisk injects faults and delays into the file system of a Pebble store.
package faultydisk
