package observe

import "time"

// backupPoolAge is how old the figures of a pool may be that holds no recorded disk. A backup measures its own room.
const backupPoolAge = 5 * time.Minute

// maxAge returns how old a scan of the pool may be. The driver makes use of that only if the pool has many backups,
// each of which a scan would open.
func (s *observedPool) maxAge() time.Duration {
	if len(s.recordedFiles)+len(s.recordedCopies) > 0 {
		return 0
	}
	return backupPoolAge
}
