package api

// ParsePlanOptions lets tests validate options without a request.
var ParsePlanOptions = parsePlanOptions
