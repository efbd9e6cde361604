package spec

// MaxVolumes is how many volumes an instance can have, apart from the one that it boots from.
const MaxVolumes = 24

// IDEVolumes is how many of them can be on IDE, whose first of four places is kept for the disk that boots.
const IDEVolumes = 3

// DiskLetters returns the end of the name of a guest's disk at an index from 0: a to z, then aa, ab and so on.
func DiskLetters(index int) string {
	if index < 26 {
		return string(rune('a' + index))
	}
	return DiskLetters(index/26-1) + DiskLetters(index%26)
}

// DiskIndex returns the index of a disk's name, such as 1 for vdb or sdb, or -1 if it is no such name.
func DiskIndex(name string) int {
	if len(name) < 3 || len(name) > 5 {
		return -1
	}
	number := 0
	for _, letter := range name[2:] {
		if letter < 'a' || letter > 'z' {
			return -1
		}
		number = 26*number + int(letter-'a') + 1
	}
	return number - 1
}

// DataVolumes returns how many volumes the instance attaches, apart from the one that it boots from.
func (i *Instance) DataVolumes() int {
	if i.BootVolume() != "" {
		return len(i.Attach) - 1
	}
	return len(i.Attach)
}
