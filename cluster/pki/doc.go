// Package pki creates and reads the certificates of a fleet: one Authority, a certificate for each server, and
// certificates for the people and programs that call the API.
//
// A certificate carries its holder's Identity as a URI, novaplan://FLEET/ROLE/NAME. The authority is constrained to the
// URIs of its fleet, so a certificate of one fleet is invalid in another even if both have the same operator. Keys are
// ECDSA P-256, which every TLS library supports.
//
// Open returns a CertReloader, which builds TLS configurations and rereads its files when they change, so that a
// renewal needs no restart.
package pki
