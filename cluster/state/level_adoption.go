package state

import "github.com/novaplan/novaplan/spec"

// needsLevelAdoption reports whether a spec or operations use anything that LevelAdoption added.
func needsLevelAdoption(s *spec.Spec, _ []Operation) bool {
	return s.HasAdoptions() || s.HasInstallations() || s.HasImportedImages()
}
