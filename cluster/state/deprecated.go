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

// LackIn is the former name of [BackupStore.DescribeMissingBlock].
//
// Deprecated: Use [BackupStore.DescribeMissingBlock].
func (s BackupStore) LackIn(whole *spec.Spec) string { return s.DescribeMissingBlock(whole) }
