// SPDX-License-Identifier: Apache-2.0

// Chapter 18: the shop that docs/start.md builds from the output of "banyan new shop".
package main
