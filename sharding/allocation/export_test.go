package allocation

var Suitability = suitability
