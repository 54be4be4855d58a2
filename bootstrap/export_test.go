package bootstrap

var CompareContactPoints = compareContactPoints
