// Package problem turns Go errors into the API's error responses: a code, an HTTP status and, where a retry makes
// sense, Retry-After. Begin at AsError, which chooses the code.
package problem
