// SPDX-License-Identifier: Apache-2.0

package raftlog

var sealKey = []byte{0x00, 'z'}

// Seals returns how many calls of Seal the store remembers.
func (s *Store) Seals() (n uint64, err error) {
	b, err := s.get(sealKey)
	if err == nil && b != nil {
		err = parse(b, "the number of seals", &n)
	}
	return n, err
}

// Seal durably increments a counter, and returns it. A caller that keeps the result elsewhere can later detect that
// the store has lost the end of its WAL.
func (s *Store) Seal() (n uint64, err error) {
	defer s.guard.Recover(&err)
	if err := s.Err(); err != nil {
		return 0, err
	}
	n, err = s.Seals()
	if err != nil {
		return 0, err
	}
	return n + 1, s.set(sealKey, numbers(n+1))
}
