// SPDX-License-Identifier: Apache-2.0

package codec

// HasFieldsOf reports whether both schemas are of structs, and s has a field with each name of the other.
func (s Schema) HasFieldsOf(other Schema) bool {
	own, wanted := s.firstStruct(), other.firstStruct()
	for name := range wanted {
		if _, ok := own[name]; !ok {
			return false
		}
	}
	return len(wanted) > 0
}

// firstStruct returns the fields of the outermost struct, or nil.
func (s Schema) firstStruct() map[string]int {
	for _, sh := range s.shapes {
		if len(sh.Fields) > 0 {
			return sh.Fields
		}
	}
	return nil
}
