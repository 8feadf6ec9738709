// SPDX-License-Identifier: Apache-2.0

// Package diskspeed decides whether a disk is slow, for the alarm of package db and for the drain of package service.
package diskspeed
