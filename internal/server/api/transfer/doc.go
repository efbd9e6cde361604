// Package transfer moves large request and response bodies in pieces, under deadlines and a rate limit, so that neither
// a slow nor a fast client harms the server. Upload reads requests; Paced and MarshalResponse write responses.
package transfer
