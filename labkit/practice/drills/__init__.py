"""Drills: small applications that are generated from a seed, broken, and repaired by the learner.

A fixed broken example can be solved only once, and its answer can be copied. So a drill is
generated. For example, `labkit drill start` goes like this:

1. A seed selects a *scene*, such as a shop with a web tier and an API in two containers. It also
   selects the names and ports, and one to three of the scene's *variants*, each a fault such as a
   wrong address for the API (`drill`). `model` has these declarations, and `catalog` the scenes.
2. `runner` deploys the application with its faults, and waits until they show. The learner is told
   only the symptom.
3. The learner repairs it in any way. `drill check` evaluates the scene's *goals*, such as that a
   visitor gets the page.
4. If they are met, it causes a *disturbance*, such as a restart of both containers, and evaluates
   them again. So a repair fails if it hard-codes the API's current IP address.
5. The result decides when this kind of fault returns for `review`.

`cli` has the commands. `assignment` turns a drill into an exercise, and `labkit.practice.exam`
builds its tasks from drills.

An *incident* is a drill that ends an exercise, and so earns marks. Each student's seed selects
one of its variants (`variants`), and the modules `incident*` build, judge and solve it.
"""
