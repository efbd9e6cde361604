package state

import "github.com/novaplan/novaplan/spec"

// needsLevelAdoption reports whether a spec or operations use anything that LevelAdoption added.
func needsLevelAdoption(s *spec.Spec, ops []Operation) bool {
	if s.HasRichNetworks() || rewires(ops) {
		return true
	}
	if usesBackupStores(s, ops) || movesDisks(ops) {
		return true
	}
	return s.HasAdoptions() || len(s.Checks) > 0 || s.UsesModules() ||
		s.HasInstallations() || s.HasImportedImages()
}
