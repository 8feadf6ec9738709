// SPDX-License-Identifier: Apache-2.0

package txn

import "math/bits"

// The groups of class Disk split as the cluster grows. A split halves a group's slots: the group keeps the lower half,
// and a new group takes the upper one. The level of a group is how often its range has been halved. A group's number
// determines its first slot, and its level the last.

// MaxLevel is the level of the smallest groups.
const MaxLevel = 5

const (
	cells     = Groups << MaxLevel // the smallest ranges
	cellSlots = Slots / cells
	// firstSplit is the number of the first group that a split creates. The others follow by level and slot.
	firstSplit = 200
)

// cellsAt is the size of a group at a level.
func cellsAt(level uint8) int { return 1 << (MaxLevel - level) }

// groupAt returns the group that begins with a cell.
func groupAt(cell int) uint64 {
	if cell%cellsAt(0) == 0 {
		return Disk.first() + uint64(cell/cellsAt(0))
	}
	level := uint8(MaxLevel - bits.TrailingZeros(uint(cell)))
	return uint64(firstSplit + Groups<<(level-1) - Groups + cell/cellsAt(level)/2)
}

func isSplitOff(group uint64) bool { return group >= firstSplit && group < firstSplit+cells-Groups }

// birth returns the first cell of a group of class Disk, and the level at which it was created.
func birth(group uint64) (cell int, level uint8) {
	if !isSplitOff(group) {
		return int(group-Disk.first()) * cellsAt(0), 0
	}
	n := int(group-firstSplit) + Groups
	level = uint8(bits.Len(uint(n / Groups)))
	return (2*(n-Groups<<(level-1)) + 1) * cellsAt(level), level
}

// SlotsAt returns the first and the last slot of a group at a level.
func SlotsAt(group uint64, level uint8) (from, to uint16) {
	c := ClassOf(group)
	switch c {
	case Meta:
		return c.Base(), c.Base()
	case Disk:
		cell, born := birth(group)
		from = uint16(cell * cellSlots)
		return from, from + uint16(cellsAt(min(max(level, born), MaxLevel))*cellSlots) - 1
	}
	const each = Slots / Groups
	from = c.Base() + uint16(group-c.first())*each
	return from, from + each - 1
}

// Layout says which groups have split. The zero Layout has no splits. Splits are never undone, so a Layout may be out
// of date, but is never wrong about a split that it has.
type Layout struct {
	levels [cells]uint8 // of the group that has the cell
	single bool
}

// Single returns the layout of an external engine, in which the meta group has all rows.
func Single() *Layout { return &Layout{single: true} }

// IsSingle reports whether l is that of Single.
func (l *Layout) IsSingle() bool { return l.single }

// Uniform returns the layout in which all groups of class Disk have the given level.
func Uniform(level uint8) *Layout {
	var l Layout
	for i := range l.levels {
		l.levels[i] = min(level, MaxLevel)
	}
	return &l
}

// With returns l with the splits that a group's level implies. It returns l itself if that has them.
func (l *Layout) With(group uint64, level uint8) *Layout {
	if ClassOf(group) != Disk || level > MaxLevel {
		return l
	}
	cell, _ := birth(group)
	if l.levels[cell] >= level {
		return l
	}
	next := *l
	for parent := range level {
		size := cellsAt(parent)
		for i := range size {
			at := &next.levels[cell-cell%size+i]
			*at = max(*at, parent+1)
		}
	}
	return &next
}

// Level returns the level of a group.
func (l *Layout) Level(group uint64) uint8 {
	if ClassOf(group) != Disk {
		return 0
	}
	cell, _ := birth(group)
	return l.levels[cell]
}

// Slots returns the first and the last slot of a group.
func (l *Layout) Slots(group uint64) (from, to uint16) { return SlotsAt(group, l.Level(group)) }

// GroupOfSlot returns the group that has a slot.
func (l *Layout) GroupOfSlot(slot uint16) uint64 {
	if l.single {
		return MetaGroup
	}
	if Class(slot/Slots) != Disk {
		return GroupOfSlot(slot)
	}
	cell := int(slot / cellSlots)
	return groupAt(cell - cell%cellsAt(l.levels[cell]))
}

// GroupOf returns the group that has a row or a mark.
func (l *Layout) GroupOf(key []byte) uint64 {
	if key[0] == groupByte {
		return GroupOf(key)
	}
	return l.GroupOfSlot(slotOf(key))
}

// Groups lists the groups of a class in the order of their slots.
func (l *Layout) Groups(c Class) (list []uint64) {
	if l.single {
		return []uint64{MetaGroup}
	}
	if c != Disk {
		return c.Groups()
	}
	list = make([]uint64, 0, Groups<<l.levels[0])
	for cell := 0; cell < cells; cell += cellsAt(l.levels[cell]) {
		list = append(list, groupAt(cell))
	}
	return list
}
