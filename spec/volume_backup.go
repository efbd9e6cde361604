package spec

// BackupSubject returns an instance that stands for the volume wherever backups are scheduled and checked.
func (v *Volume) BackupSubject() *Instance {
	return &Instance{Address: v.Address, Name: v.Name, Source: v.Source, Pool: v.Pool, Backup: v.Backup}
}

// BackupSubjects yields the instances that have a backup block, and then the BackupSubject of each such volume.
func (s *Spec) BackupSubjects(yield func(*Instance) bool) {
	for i := range s.Instances {
		if in := &s.Instances[i]; in.Backup != nil && !yield(in) {
			return
		}
	}
	for i := range s.Volumes {
		if v := &s.Volumes[i]; v.Backup.HasPlace() && !yield(v.BackupSubject()) {
			return
		}
	}
}

// BackupSubject returns the instance at an address, the BackupSubject of the volume there, or nil.
func (x *Index) BackupSubject(a Address) *Instance {
	if v := x.Volumes[a]; v != nil {
		return v.BackupSubject()
	}
	return x.Instances[a]
}
