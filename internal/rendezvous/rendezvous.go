// SPDX-License-Identifier: Apache-2.0

package rendezvous

import (
	"hash/fnv"
	"io"
	"math"
)

// Hash is FNV-1a, followed by a step that makes each bit of the input change half of the bits, which Score needs.
func Hash(s string) uint64 {
	h := fnv.New64a()
	_, _ = io.WriteString(h, s) // it does not fail
	return mix(h.Sum64())
}

// mix is the finalizer of MurmurHash3.
func mix(x uint64) uint64 {
	x ^= x >> 33
	x *= 0xff51afd7ed558ccd
	x ^= x >> 33
	x *= 0xc4ceb9fe1a85ec53
	return x ^ x>>33
}

// Score rates a target for a key, given their hashes. The chance to be the highest is proportional to the weight.
func Score(key, target uint64, weight float64) float64 {
	u := (float64(mix(key^target)>>11) + 0.5) / (1 << 53)
	return -weight / math.Log(u)
}
