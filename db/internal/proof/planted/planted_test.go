// SPDX-License-Identifier: Apache-2.0

package planted

import "testing"

func TestBugsFitTheCode(t *testing.T) { bugs.Apply(t) }
