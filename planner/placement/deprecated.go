package placement

// Luggage is the former name of [CarriedVolumes].
//
// Deprecated: Use [CarriedVolumes].
type Luggage = CarriedVolumes
