"""The judge of a learner's scheduler and controller, for the exercise build-scheduler.

The learner's file runs in worker.py, on a throwaway host. program.py calls its functions, and
session.py relays their requests to the lab's API server. trial.py does that in the scenarios of
scenarios.py, and judges each Binding by rules.py. stages.py says what each stage requires.
"""
