package wire

// Waste is the former name of [TrashItem].
//
// Deprecated: Use [TrashItem].
type Waste = TrashItem

// Keeping is the former name of [DriftStatus].
//
// Deprecated: Use [DriftStatus].
type Keeping = DriftStatus

// Unheeded is the former name of [OverriddenSetting].
//
// Deprecated: Use [OverriddenSetting].
type Unheeded = OverriddenSetting
