// SPDX-License-Identifier: Apache-2.0

// Package measure has the recent metrics and log records of a node, which package sysmon keeps for the observer.
package measure
