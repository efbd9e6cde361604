package journal

// stepBase is followed by a disk's position and the path of the replica's base that takes its place.
const stepBase = "base "

// BaseStep returns the step which commits that disk i becomes a base of the guest's replica.
func BaseStep(i int, path string) string { return FileStep(stepBase, i, path) }

// baseOf returns the path of the base that disk i becomes, or "".
func (j Journal) baseOf(i int) string {
	if all := j.StepsWith(BaseStep(i, "")); len(all) > 0 {
		return all[len(all)-1]
	}
	return ""
}

// IsOnBase reports whether disk i becomes a base of the guest's replica. The operation hasn't made that file, so it has
// no entry.
func (j Journal) IsOnBase(i int) bool { return j.baseOf(i) != "" }
