// SPDX-License-Identifier: Apache-2.0

// Package backend implements workflowops.Backend with package workflow.
package backend
