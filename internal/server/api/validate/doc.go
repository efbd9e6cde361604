// Package validate checks the bodies and query parameters of requests, and suggests the field that was probably meant.
// Begin at Decoder.Decode.
//
// Unknown and missing fields are errors. Otherwise a misspelt field would count as omitted, and a spec whose instances
// are omitted terminates them.
package validate
