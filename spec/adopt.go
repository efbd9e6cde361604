package spec

import "slices"

// Adopt names a guest that novaplan didn't make. An instance with it has no image, and is never built.
type Adopt struct {
	UUID string `json:"uuid"` // of the domain, in lower case; it may be on any host
}

// HasAdoptions reports whether an instance is an adopted guest.
func (s *Spec) HasAdoptions() bool {
	return slices.ContainsFunc(s.Instances, func(in Instance) bool { return in.Adopt != nil })
}
