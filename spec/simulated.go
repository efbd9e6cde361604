package spec

import "strings"

// Simulated reports whether the host is a simulated one, with a sim:// URI.
func (h *Host) Simulated() bool { return strings.HasPrefix(h.URI, "sim://") }

// Simulated reports whether the spec has simulated hosts. A valid spec does not mix them with real ones.
func (s *Spec) Simulated() bool {
	for i := range s.Hosts {
		if s.Hosts[i].Simulated() {
			return true
		}
	}
	return false
}
