package judge

import "slices"

// file is a File as its history has left it.
type file struct {
	File
	data     Data // with the blocks of its backing files
	isBroken bool // one of those is missing, and no disaster has taken it
	// isForeign is set if the record needn't know the file, because somebody else has written it last, it was given
	// back, or the record that knew it is lost.
	isForeign bool
}

// maxChain is the length beyond which a backing chain must be a loop.
const maxChain = 200

func (d Data) over(backing Data) Data {
	for i, value := range d {
		if value != 0 {
			backing[i] = value
		}
	}
	return backing
}

// findFile returns the file that a host sees at a path, or nil.
func (j *Judge) findFile(p Place) *file {
	if f := j.files[p]; f != nil {
		return f
	}
	return j.files[Place{Path: p.Path}]
}

func (j *Judge) backingOf(f *file) *file { return j.findFile(Place{f.Host, f.Backing}) }

// standsOn reports whether base is one of the backing files of f, which may be nil.
func (j *Judge) standsOn(f, base *file) bool {
	for i := 0; f != nil && i < maxChain; i++ {
		if f = j.backingOf(f); f == base {
			return true
		}
	}
	return false
}

// read returns the content of a disk, and false if a file of it is missing.
func (j *Judge) read(d Disk) (Data, bool) {
	if d.Path == "" {
		return d.Data, true
	}
	base := j.findFile(d.Place)
	if base == nil || base.isBroken {
		return Data{}, false
	}
	if d.Layer == "" {
		return base.data, true
	}
	if layer := j.findFile(Place{d.Host, d.Layer}); layer != nil {
		return layer.Blocks.over(base.data), true
	}
	return Data{}, false
}

// wasDestroyed reports whether a disaster after some time has taken a file of any of some disks, which is still missing.
func (j *Judge) wasDestroyed(disks []Disk, after Time) bool {
	isTaken := func(p Place) bool { return j.destroyed[p] > after && j.files[p] == nil }
	return slices.ContainsFunc(disks, func(d Disk) bool { return isTaken(d.Place) || isTaken(Place{d.Host, d.Layer}) })
}

func (j *Judge) takeFile(next File) {
	f := j.files[next.Place]
	if f == nil {
		f = &file{}
		j.files[next.Place] = f
	}
	if t := j.tips[f.data]; t != nil && j.event.IsDisaster {
		t.isStruck = true
	}
	shared := f.File // A file that is moved to shared storage isn't destroyed.
	shared.Host = ""
	f.File, f.isForeign = next, f.isForeign || j.event.ByHand || j.event.IsDisaster
	if next.IsGone {
		delete(j.files, next.Place)
	}
	if next.IsGone && j.event.IsDisaster && !slices.Contains(j.event.Files, shared) {
		j.destroyed[next.Place] = j.event.At
	}
	j.reread(f, maxChain)
}

// reread brings the data of a file up to date, and that of the files which stand on it.
func (j *Judge) reread(f *file, depth int) {
	if base := j.backingOf(f); base != nil {
		f.data, f.isBroken = f.Blocks.over(base.data), base.isBroken
	} else {
		f.data, f.isBroken = f.Blocks, f.Backing != "" && j.destroyed[Place{f.Host, f.Backing}] == 0
	}
	for _, above := range j.files {
		if above.Backing == f.Path && depth > 0 {
			j.reread(above, depth-1)
		}
	}
}
