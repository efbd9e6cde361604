package state

import "github.com/novaplan/novaplan/spec"

// Cargo is the former name of [PoolReservation].
//
// Deprecated: Use [PoolReservation].
type Cargo = PoolReservation

// Likeness is the former name of [ImageMatch].
//
// Deprecated: Use [ImageMatch].
type Likeness = ImageMatch

// Restore is the former name of [RecordFound].
//
// Deprecated: Use [RecordFound].
type Restore = RecordFound

// TakeUp is the former name of [BeginEpoch].
//
// Deprecated: Use [BeginEpoch].
type TakeUp = BeginEpoch

// Want is the former name of [PutObjects].
//
// Deprecated: Use [PutObjects].
type Want = PutObjects

// Keeping is the former name of [Revertible].
//
// Deprecated: Use [Revertible].
const Keeping = Revertible

// Replicate is the former name of [CopyShelvedImages].
//
// Deprecated: Use [CopyShelvedImages].
const Replicate = CopyShelvedImages

// Replicated is the former name of [Shelved.WithImageCopies].
//
// Deprecated: Use [Shelved.WithImageCopies].
func (s *Shelved) Replicated(op *Operation, copies []DiskImage) *Shelved {
	return s.WithImageCopies(op, copies)
}

// LackIn is the former name of [BackupStore.DescribeMissingBlock].
//
// Deprecated: Use [BackupStore.DescribeMissingBlock].
func (s BackupStore) LackIn(whole *spec.Spec) string { return s.DescribeMissingBlock(whole) }
